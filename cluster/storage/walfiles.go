package storage

import (
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// walFiles is the file system for the segments of the log.
type walFiles struct {
	types.VFS
	steps *atomic.Uint64 // see Watchdog.logSteps
}

// Create implements types.VFS. On Windows it leaves out the sync of the directory, which is refused there. A
// power cut can then lose a whole segment, so only the node of package clienttest runs on Windows.
func (w walFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := w.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	if !platform.Windows {
		return walFile{file, w.steps}, nil
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	return w.OpenWriter(dir, name)
}

// OpenWriter implements types.VFS.
func (w walFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := w.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return walFile{file, w.steps}, nil
}

// Delete implements types.VFS. Unlike raft-wal it does not sync the directory, because all writes would wait for
// one sync per file. The list of segments is already on disk, so the next start deletes a file that a power cut
// brings back. Only Scrub needs more, and syncs once.
func (w walFiles) Delete(dir, name string) error {
	defer w.steps.Add(1)
	return os.Remove(filepath.Join(dir, name))
}

// walFile is a segment that counts its syncs.
type walFile struct {
	types.WritableFile
	steps *atomic.Uint64
}

// Sync implements types.WritableFile.
func (f walFile) Sync() error {
	defer f.steps.Add(1)
	return f.WritableFile.Sync()
}

// countedMeta is a list of segments that counts its commits.
type countedMeta struct {
	walMeta
	steps *atomic.Uint64
}

// CommitState implements types.MetaStore.
func (m countedMeta) CommitState(state types.PersistentState) error {
	defer m.steps.Add(1)
	return m.walMeta.CommitState(state)
}
