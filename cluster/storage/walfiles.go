package storage

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"github.com/fencekv/fencekv/internal/platform"
)

// walFiles returns the file system for the segments of the log.
func walFiles() types.VFS {
	if platform.Windows {
		return unsyncedDirs{fs.New()}
	}
	return fs.New()
}

// unsyncedDirs leaves out the syncs of directories, which Windows refuses. A power cut can then lose
// a whole segment, so only the node of package clienttest runs there.
type unsyncedDirs struct{ types.VFS }

// Create implements types.VFS.
func (u unsyncedDirs) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := u.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	return u.OpenWriter(dir, name)
}

// Delete implements types.VFS.
func (unsyncedDirs) Delete(dir, name string) error { return os.Remove(filepath.Join(dir, name)) }
