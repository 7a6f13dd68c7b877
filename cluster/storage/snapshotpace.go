package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// pacedSink writes a snapshot piece by piece, and frees the oldest one in the same way. Raft does each in one step, for
// which the syncs of the log would wait.
type pacedSink struct {
	raft.SnapshotSink
	store *sealedSnapshots
	file  *os.File // Raft doesn't share its own
	paced io.Writer
}

// paceSink wraps a sink of Raft that writes to dir.
func (s *sealedSnapshots) paceSink(sink raft.SnapshotSink, dir string) (raft.SnapshotSink, error) {
	file, err := os.Open(filepath.Join(dir, "state.bin"))
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return pacedSink{sink, s, file, s.pace.Writer(sink, file)}, nil
}

// Write implements io.Writer.
func (s pacedSink) Write(b []byte) (int, error) { return s.paced.Write(b) }

// Close implements io.Closer.
func (s pacedSink) Close() error {
	_ = s.file.Close() // first, because Windows renames no directory with an open file
	for dir := range s.store.finished() {
		defer s.store.hold(dir)()
	}
	return s.SnapshotSink.Close()
}

// Cancel implements raft.SnapshotSink.
func (s pacedSink) Cancel() error {
	_ = s.file.Close()
	dir := filepath.Dir(s.file.Name())
	defer s.store.hold(dir)()
	err := s.SnapshotSink.Cancel()
	if err != nil { // as on a full disk. Raft then leaves the directory behind, and its file open
		_ = os.Truncate(s.file.Name(), 0)
		_ = os.RemoveAll(dir) // or the next start does
	}
	return err
}

// hold is Pace.Hold for a snapshot that may be removed.
func (s *sealedSnapshots) hold(dir string) (free func()) {
	return s.pace.Hold(filepath.Join(dir, "state.bin"))
}
