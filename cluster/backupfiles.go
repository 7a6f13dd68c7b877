package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupdir"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// listFiles returns the backups that this node has made of a cluster, the oldest first. It notes in b.foreign
// if there is one of another cluster. A file whose cluster can't be read is neither.
func (b *backups) listFiles(clusterID string) (own []backupdir.File, err error) {
	files, err := backupdir.List(b.plan.Dir)
	for _, f := range files {
		if f.Node != b.node {
			continue
		}
		err := f.Read(b.keys, snapshot.Peek)
		if locked, ok := errors.AsType[*backupfile.KeyError](err); ok && !locked.IsZero() {
			f.ClusterID, f.Label, err = locked.ClusterID, locked.Label, nil
		}
		switch {
		case strings.HasSuffix(f.Path, backupdir.AgeExtension) && f.Label.IsZero() && !errors.Is(err, backupfile.ErrDamaged):
			// Another program has made this copy, such as that of --backup-command.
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
// that the file neither counts nor replaces its good copy elsewhere. The same goes for a file that the node
// can't check, or that has other recipients than the plan. So a node that encrypts never copies a plain one.
func (b *backups) findNewest(clusterID string) backupdir.File {
	files, _ := b.listFiles(clusterID) // the next backup reports a missing directory
	if len(files) == 0 {
		return backupdir.File{}
	}
	newest := files[len(files)-1]
	if !slices.Equal(newest.Label.Keys, backupfile.ShortKeys(b.protection.Recipients...)) {
		b.log.Info("the keys for backups have changed, so a new one is due", "file", newest.Path)
		return backupdir.File{}
	}
	err := newest.Read(b.keys, verifyBackup)
	if _, locked := errors.AsType[*backupfile.KeyError](err); locked {
		b.log.Info("this node has no key to check its newest backup, so a new one is due", "file", newest.Path)
		b.unchecked = newest.Path
		return backupdir.File{}
	}
	if err != nil {
		b.log.Warn("the newest backup can't be read, so a new one is due", "file", newest.Path, "error", err)
		return backupdir.File{}
	}
	return newest
}

func verifyBackup(r io.Reader) (snapshot.Info, error) { return snapshot.Verify(r, snapshot.NoLimit) }

// smallBackups is how many bytes a node's backups may have together, however little space there is.
const smallBackups = 8 << 20

// limiter returns what keeps the next backup from taking the space that writes need.
func (b *backups) limiter(ctx context.Context, state *fsm.State, keep int) (func(*os.File) io.Writer, error) {
	size, reserve, err := b.room.measureOwn(ctx, state)
	if err != nil {
		return nil, err
	}
	files, _ := b.listFiles(state.ClusterID()) // the backup itself reports a missing directory
	var kept, replaced uint64
	for i, f := range files {
		info, err := os.Stat(f.Path)
		switch {
		case err != nil:
		case i < len(files)+1-keep:
			replaced += uint64(info.Size())
		default:
			kept += uint64(info.Size())
		}
	}
	var unchecked uint64
	if kept < smallBackups {
		unchecked = storage.SmallFile
	}
	reserve -= min(reserve, replaced) // those files are removed right afterwards
	return func(file *os.File) io.Writer { return b.room.own.BackupWriter(file, size, reserve, unchecked) }, nil
}

// removeOld never removes the backup that was made last, even if others have later times in their names. It
// removes b.unchecked first if that leaves no gap of an interval. Otherwise a node that keeps restarting would
// replace a day's backups within minutes.
func (b *backups) removeOld(keep int) error {
	files, err := b.listFiles(b.newest.ClusterID)
	files = slices.DeleteFunc(files, func(f backupdir.File) bool { return f.Path == b.newest.Path })
	i := slices.IndexFunc(files, func(f backupdir.File) bool { return f.Path == b.unchecked })
	if i > 0 && b.newest.At.Sub(files[i-1].At) < b.plan.Interval {
		files = slices.Concat(files[i:i+1], files[:i], files[i+1:])
	}
	for _, f := range files[:max(0, len(files)+1-keep)] {
		// Room.Remove would shrink the file, and can't see that a container has mounted it.
		err = errors.Join(err, os.Remove(f.Path))
	}
	return err
}

// saveBackup writes the state to f.Path, and fills in f by reading it again before the file gets its name. So
// a backup that cannot be read is noticed now, and not when it is needed. The node may have none of the
// recipients' keys, so it adds one that it forgets afterwards.
func saveBackup(f *backupdir.File, state *fsm.State, protection BackupProtection, limit func(*os.File) io.Writer) error {
	throwaway, err := keyfile.Generate()
	if err != nil {
		return err
	}
	return durable.WriteFile(f.Path, 0o600, func(file *os.File) error {
		wrote, err := protection.Write(limit(file), state, throwaway.Recipient())
		if err == nil {
			_, err = file.Seek(0, io.SeekStart)
		}
		if err == nil {
			err = f.Describe(file, throwaway, verifyBackup)
		}
		if err == nil && f.Info != wrote {
			err = fmt.Errorf("%s does not contain what was written", file.Name())
		}
		return err
	})
}
