package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/backupdir"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/snapshot"
)

// listFiles returns the backups that this node has made of a cluster, the oldest first. It notes in b.foreign
// if there is one of another cluster. A file whose cluster can't be read is neither.
func (b *backups) listFiles(clusterID string) (own []backupdir.File, err error) {
	files, err := backupdir.List(b.plan.Dir)
	for _, f := range files {
		if f.Node != b.node {
			continue
		}
		switch err := f.Read(snapshot.Peek); {
		case err != nil:
			b.log.Warn("a backup can't be read, so it is neither counted nor deleted", "file", f.Path, "error", err)
		case f.ClusterID == clusterID:
			own = append(own, f)
		default:
			b.foreign = f.Path
		}
	}
	return own, err
}

// findNewest returns the newest backup of a cluster. It returns none if that file is damaged, so
// that the file neither counts nor replaces its good copy elsewhere.
func (b *backups) findNewest(clusterID string) backupdir.File {
	files, _ := b.listFiles(clusterID) // the next backup reports a missing directory
	if len(files) == 0 {
		return backupdir.File{}
	}
	newest := files[len(files)-1]
	if err := newest.Read(verifyBackup); err != nil {
		b.log.Warn("the newest backup can't be read, so a new one is due", "file", newest.Path, "error", err)
		return backupdir.File{}
	}
	return newest
}

func verifyBackup(r io.Reader) (snapshot.Info, error) { return snapshot.Verify(r, snapshot.NoLimit) }

// removeOld never removes the backup that was made last, even if others have later times in their names.
func (b *backups) removeOld(keep int) error {
	files, err := b.listFiles(b.newest.ClusterID)
	files = slices.DeleteFunc(files, func(f backupdir.File) bool { return f.Path == b.newest.Path })
	for _, f := range files[:max(0, len(files)+1-keep)] {
		err = errors.Join(err, os.Remove(f.Path))
	}
	return err
}

// saveBackup writes the state to a file and reads it again before the file gets its name. So a
// backup that cannot be read is noticed now, and not when it is needed.
func saveBackup(path string, state *fsm.State) (info snapshot.Info, err error) {
	err = durable.WriteFile(path, 0o600, func(file *os.File) error {
		wrote, err := WriteBackup(file, state)
		if err == nil {
			_, err = file.Seek(0, io.SeekStart)
		}
		if err == nil {
			info, err = verifyBackup(file)
		}
		if err == nil && info != wrote {
			err = fmt.Errorf("%s does not contain what was written", file.Name())
		}
		return err
	})
	return info, err
}
