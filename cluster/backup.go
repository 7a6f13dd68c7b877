package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/durable"
	"github.com/fencekv/fencekv/internal/format1"
	"github.com/fencekv/fencekv/snapshot"
)

// WriteBackup writes s to w as a file for Restore. The store continues meanwhile, because a State
// does not change.
func WriteBackup(w io.Writer, s *fsm.State) (snapshot.Info, error) { return snapshot.WriteBackup(w, s) }

// BackupPlan says where and how often a node makes backups. Each node makes its own.
type BackupPlan struct {
	Dir      string        // an existing directory; empty for no backups
	Interval time.Duration // between two backups, at least 1 s
	Keep     int           // how many of the newest to keep

	// Copy puts a backup somewhere else. If it is set, a backup counts only once Copy has succeeded.
	// It may be called several times for one file.
	Copy func(ctx context.Context, file string) error
}

func (p BackupPlan) validate() error {
	if p.Dir == "" {
		return nil
	}
	if p.Interval < time.Second || p.Keep < 1 {
		return fmt.Errorf("backups every %s of which %d are kept: must be at least 1s and 1", p.Interval, p.Keep)
	}
	return nil
}

// checkDir finds a misspelled directory. It is only for a new node. One with data must serve even if a mount
// is missing, and reports its failed backups instead.
func (p BackupPlan) checkDir() error {
	if p.Dir == "" {
		return nil
	}
	info, err := os.Stat(p.Dir)
	if err != nil {
		return fmt.Errorf("backup directory: %w", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("backup directory: %s is a file", p.Dir)
	}
	return nil
}

// BackupStatus is the state of a node's own backups.
type BackupStatus struct {
	Interval time.Duration
	Last     time.Time // when the newest backup that counts was made; zero if there is none
	Revision uint64    // of that backup
	Bytes    int64     // of its file
	Failures uint64    // since the process started
	Failed   string    // why the last attempt failed; empty if it did not
}

// backups saves the contents of the store to files, as the plan says.
type backups struct {
	plan   BackupPlan
	node   string // its name
	state  func() *fsm.State
	wall   func() time.Time
	log    hclog.Logger
	status atomic.Pointer[BackupStatus]

	// Owned by the goroutine of run.
	newest  backupFile // zero if there is none
	counted bool       // newest is in the status
}

// backupFile is a backup that was verified and is on disk.
type backupFile struct {
	path     string
	made     time.Time
	revision uint64
	bytes    int64
}

// backupTime is the layout of the time in the name of a backup.
const backupTime = "20060102T150405.000Z"

func newBackups(plan BackupPlan, node string, state func() *fsm.State, wall func() time.Time, log hclog.Logger) *backups {
	b := &backups{plan: plan, node: node, state: state, wall: wall, log: log}
	b.status.Store(&BackupStatus{Interval: plan.Interval})
	return b
}

// run makes a backup whenever the newest one is older than the interval. It begins with the files in
// the directory, so a restart of the node does not change the schedule.
func (b *backups) run(ctx context.Context) {
	b.newest = b.findNewest()
	for {
		pause := min(max(b.plan.Interval/10, 100*time.Millisecond), time.Minute)
		if state := b.state(); state.ClusterID() != "" {
			b.step(ctx, state)
		} else {
			pause = min(pause, time.Second) // the node is still starting
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// step makes a backup if one is due, and copies the newest one unless that was done.
func (b *backups) step(ctx context.Context, state *fsm.State) {
	due := b.wall().Sub(b.newest.made).Abs() >= b.plan.Interval // Abs, because the clock may have been set back
	if !due && b.counted {
		return
	}
	var err error
	if due {
		err = b.save(state)
	}
	next := *b.status.Load()
	if b.newest.path != "" && !b.counted {
		failed := b.copyNewest(ctx)
		if ctx.Err() != nil {
			return
		}
		if b.counted = failed == nil; b.counted {
			next.Last, next.Revision, next.Bytes = b.newest.made, b.newest.revision, b.newest.bytes
		}
		err = errors.Join(err, failed)
	}
	next.Failed = ""
	if err != nil {
		next.Failures++
		next.Failed = err.Error()
		b.log.Error("backup failed", "error", err)
	}
	b.status.Store(&next)
}

// copyNewest gives up after one interval, so that a copy that hangs does not stop the backups.
func (b *backups) copyNewest(ctx context.Context) error {
	if b.plan.Copy == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(b.plan.Interval, time.Minute))
	defer cancel()
	return b.plan.Copy(ctx, b.newest.path)
}

// findNewest returns the newest backup in the directory. It returns none if that file is damaged, so
// that the file neither counts nor replaces its good copy elsewhere.
func (b *backups) findNewest() backupFile {
	files, _ := b.files()
	if len(files) == 0 {
		return backupFile{}
	}
	path := files[len(files)-1]
	name := strings.TrimPrefix(filepath.Base(path), "fencekv-"+b.node+"-")
	at, _, _ := strings.Cut(name, "-r")
	made, badTime := time.Parse(backupTime, at)
	info, damage := verifyBackup(path)
	if err := errors.Join(badTime, damage); err != nil {
		b.log.Warn("the newest backup can't be read, so a new one is due", "file", path, "error", err)
		return backupFile{}
	}
	return backupFile{path, made, info.Revision, info.Bytes}
}

func verifyBackup(path string) (snapshot.Info, error) {
	file, err := os.Open(path)
	if err != nil {
		return snapshot.Info{}, err
	}
	defer file.Close()
	return format1.Verify(file, snapshot.NoLimit)
}

// files returns this node's backups, the oldest first. The names sort by time, which follows the
// node's name. The pattern spells out the time, because another node's name may begin with this
// one's: db must not touch the files of db-new. The T of the time tells them apart, because names
// have no capital letters.
func (b *backups) files() ([]string, error) {
	files, err := filepath.Glob(filepath.Join(b.plan.Dir, "fencekv-"+b.node+"-????????T??????.???Z-r*.fksnap"))
	slices.Sort(files)
	return files, err
}

func (b *backups) save(state *fsm.State) error {
	now := b.wall().UTC()
	path := filepath.Join(b.plan.Dir, fmt.Sprintf("fencekv-%s-%s-r%d.fksnap", b.node, now.Format(backupTime), state.Revision()))
	info, err := saveBackup(path, state)
	if err != nil {
		return err
	}
	b.newest, b.counted = backupFile{path, now, info.Revision, info.Bytes}, false
	b.log.Info("backup", "file", path, "bytes", info.Bytes)
	return b.removeOld()
}

// removeOld never removes the backup that was made last, even if others have later times in their names.
func (b *backups) removeOld() error {
	files, err := b.files()
	files = slices.DeleteFunc(files, func(path string) bool { return path == b.newest.path })
	for _, path := range files[:max(0, len(files)+1-b.plan.Keep)] {
		err = errors.Join(err, os.Remove(path))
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
			info, err = snapshot.Verify(file, snapshot.NoLimit)
		}
		if err == nil && info != wrote {
			err = fmt.Errorf("%s does not contain what was written", file.Name())
		}
		return err
	})
	return info, err
}
