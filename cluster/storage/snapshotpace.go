package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// pacedSink writes a snapshot piece by piece, and frees the oldest one in the same way. Raft does each in one step, for
// which the syncs of the log would wait. It fails before it takes the space that the log needs.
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
	return pacedSink{sink, s, file, s.room.limit(s.pace.Writer(sink, file), file, s.room.logReserve, SmallFile)}, nil
}

// Write implements io.Writer.
func (s pacedSink) Write(b []byte) (int, error) { return s.paced.Write(b) }

// Close implements io.Closer. Raft removes old snapshots in it without saying which, so all are held until it returns.
func (s pacedSink) Close() error {
	for dir := range s.store.finished() {
		release := s.store.hold(dir)
		defer release()
	}
	return s.end(s.SnapshotSink.Close)
}

// Cancel implements raft.SnapshotSink.
func (s pacedSink) Cancel() error {
	release := s.store.hold(s.dir())
	err := s.end(s.SnapshotSink.Cancel)
	release()
	if s.store.room.isNearlyFull() { // the log may be waiting for this space
		s.store.pace.Flush()
	}
	return err
}

// end also cleans up after a failure, as on a full disk. Raft would leave the directory behind, and its file open.
func (s pacedSink) end(end func() error) error {
	_ = s.file.Close() // first, because Windows renames no directory with an open file
	err := end()
	if err != nil { // a finished snapshot has another name
		_ = os.Truncate(s.file.Name(), 0)
		_ = os.RemoveAll(s.dir()) // or the next start does
	}
	return err
}

func (s pacedSink) dir() string { return filepath.Dir(s.file.Name()) }

// hold is Pace.Hold for a snapshot that may be removed.
func (s *sealedSnapshots) hold(dir string) (release func()) {
	return s.pace.Hold(filepath.Join(dir, "state.bin"))
}
