package storage

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/fs"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// trialFile exists only during checkSpace. The next check removes one that a crash has left.
const trialFile = "space.tmp"

// checkSpace does what Stores.CheckSpace promises.
func (c Config) checkSpace() error { return checkSpace(c.raftPath(), 2*uint64(c.segmentSize)) }

// checkSpace reserves so many bytes in dir, as raft-wal does for a segment, and frees them again. Only that shows a
// quota. It looks at the free space first, because a try that fails takes the last bytes for a moment.
func checkSpace(dir string, bytes uint64) error {
	path := filepath.Join(dir, trialFile)
	_ = os.Remove(path) // Create reports a file that stays
	if free, err := platform.FreeSpace(dir); err == nil && free < bytes {
		return fmt.Errorf("%s has %d MiB free, and needs %d MiB", dir, free>>20, bytes>>20)
	}
	file, err := fs.New().Create(dir, trialFile, bytes)
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		_ = os.Remove(path) // it may have a part of the space
		return fmt.Errorf("reserve %d MiB in %s: %w", bytes>>20, dir, err)
	}
	return os.Remove(path)
}
