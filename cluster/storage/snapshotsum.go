package storage

import (
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// snapshotSumFile has the CRC32C of state.bin. Raft verifies a CRC64 each time it opens a snapshot, for which
// processors have no instruction. With a million keys, that would take an eighth of a restart.
//
// The file is only a shortcut. If it is missing or does not fit, Raft's checksum decides.
const snapshotSumFile = "state.crc"

// summedSink writes the snapshotSumFile of a snapshot.
type summedSink struct {
	raft.SnapshotSink
	dir string // until the snapshot is finished
	sum hash.Hash32
}

// Write implements io.Writer.
func (s summedSink) Write(b []byte) (int, error) {
	n, err := s.SnapshotSink.Write(b)
	s.sum.Write(b[:n])
	return n, err
}

// Close implements io.Closer.
func (s summedSink) Close() error {
	_ = os.WriteFile(filepath.Join(s.dir, snapshotSumFile), formatSum(s.sum), 0o600) // the snapshot works without it
	return s.SnapshotSink.Close()
}

func formatSum(sum hash.Hash32) []byte { return fmt.Appendf(nil, "%08x", sum.Sum32()) }

// openSummed opens a snapshot, and verifies its content.
func (s *sealedSnapshots) openSummed(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	all, _ := s.inner.List() // Open reports what is wrong
	if i := slices.IndexFunc(all, func(meta *raft.SnapshotMeta) bool { return meta.ID == id }); i >= 0 {
		if content := openIfSumFits(filepath.Join(s.dir, id)); content != nil {
			return all[i], content, nil
		}
	}
	return s.inner.Open(id)
}

// openIfSumFits opens the state.bin in dir. It returns nil unless the snapshotSumFile confirms it.
func openIfSumFits(dir string) *os.File {
	want, err := os.ReadFile(filepath.Join(dir, snapshotSumFile))
	if err != nil {
		return nil
	}
	file, err := os.Open(filepath.Join(dir, "state.bin"))
	if err != nil {
		return nil
	}
	sum := crc32.New(castagnoli)
	whole := io.NewSectionReader(file, 0, 1<<62) // leaves the file's own position alone
	if _, err := io.CopyBuffer(sum, whole, make([]byte, 256<<10)); err != nil || !slices.Equal(formatSum(sum), want) {
		_ = file.Close()
		return nil
	}
	return file
}
