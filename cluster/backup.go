package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/snapshot/backupdir"
)

// BackupPlan says where and how often a node makes backups. Each node makes its own.
type BackupPlan struct {
	Dir      string        // an existing directory; empty for no backups
	Interval time.Duration // between two backups, at least 1 s
	Keep     int           // how many of the newest to keep

	// Recipients are the public keys for which backups are encrypted, also those that callers download. A
	// node with Config.Keys adds the first of those. Without any, backups are plain.
	Recipients []*age.X25519Recipient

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
	Interval  time.Duration
	Encrypted bool      // new backups are
	Last      time.Time // when the newest backup that counts was current; zero if there is none
	Revision  uint64    // of that backup
	Bytes     int64     // of its file
	Failures  uint64    // since the process started
	Failed    string    // why the last attempt failed; empty if it did not
}

// backups saves the contents of the store to files, as the plan says.
type backups struct {
	plan       BackupPlan
	protection BackupProtection
	keys       *keyfile.Keys                      // of an encrypted node, or nil
	node       string                             // its name
	state      func() (*fsm.State, time.Duration) // Node.Stale
	wall       func() time.Time
	log        hclog.Logger
	troubles   *trouble.Set
	room       backupRoom // the directory may be on the disk of the log
	status     atomic.Pointer[BackupStatus]

	// Owned by the goroutine of run.
	started bool           // the directory was searched for newest
	newest  backupdir.File // verified, and of this cluster; zero if there is none
	counted bool           // newest is in the status
	foreign string         // the path of a backup that a node with this name made of another cluster

	unchecked string // the path of the last backup before the restart, if the node has no key for it
}

// outdatedAge is the age at which a node counts as cut off.
const outdatedAge = 5 * time.Second

// The reasons why a backup would mislead.
var (
	errStoreUnused   = errors.New("the store is still empty; if this cluster replaces a lost one, restore its backup")
	errStoreOutdated = errors.New("this node is not up to date")
)

func newBackups(cfg Config, node string, state func() (*fsm.State, time.Duration), log hclog.Logger, troubles *trouble.Set) *backups {
	b := &backups{
		plan: cfg.Backups, protection: cfg.backupProtection(), keys: cfg.Keys,
		node: node, state: state, wall: cfg.Wall, log: log, troubles: troubles,
	}
	b.status.Store(&BackupStatus{Interval: b.plan.Interval, Encrypted: len(b.protection.Recipients) > 0})
	return b
}

// run makes a backup whenever the newest one is older than the interval, or than a restore. It begins with
// the files in the directory, so a restart of the node does not change the schedule.
func (b *backups) run(ctx context.Context) {
	for {
		if state, age := b.state(); state.ClusterID() != "" {
			b.step(ctx, state, age)
		}
		pause := min(max(b.plan.Interval/10, 100*time.Millisecond), time.Minute)
		if b.status.Load().Failed == "" {
			pause = min(pause, time.Second)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// step makes a backup if one is due, and copies the newest one unless that was done.
func (b *backups) step(ctx context.Context, state *fsm.State, age time.Duration) {
	now := b.wall()
	if !b.started {
		_ = backupdir.RemoveUnfinished(b.plan.Dir, b.node) // the next backup reports a directory that it can't change
		b.newest, b.started = b.findNewest(state.ClusterID()), true
	}
	if age != UnknownAge { // after a restart, the entry of a restore may not be applied yet
		b.troubles.Check(b.log, trouble.Unrestored, "", b.checkRestored(state))
	}
	due := now.Sub(b.newest.At).Abs() >= b.plan.Interval || b.restoredSinceNewest(state) // Abs, because the clock may have been set back
	if due {
		misleading := b.checkWorthSaving(state, now, age)
		b.troubles.Check(b.log, trouble.Backup, "", misleading)
		due = misleading == nil
	}
	if !due && b.counted {
		return
	}
	var err error
	if due {
		err = b.save(ctx, state, now.Add(-age))
	}
	next := *b.status.Load()
	if b.newest.Path != "" && !b.counted {
		failed := b.copyNewest(ctx)
		if ctx.Err() != nil {
			return
		}
		if b.counted = failed == nil; b.counted {
			next.Last, next.Revision, next.Bytes = b.newest.At, b.newest.Revision, b.newest.FileBytes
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
	return b.plan.Copy(ctx, b.newest.Path)
}

// save makes a backup of a state that has every write acknowledged before the time current.
func (b *backups) save(ctx context.Context, state *fsm.State, current time.Time) error {
	f := backupdir.File{Path: filepath.Join(b.plan.Dir, backupdir.Name(b.node, current, state.Revision())), Node: b.node, At: current.UTC()}
	if len(b.protection.Recipients) > 0 {
		f.Path += backupdir.AgeExtension
	}
	keep := b.plan.Keep
	if b.restoredSinceNewest(state) {
		keep = max(keep, 2*keep) // the operator may want to try an older file next. The product can overflow
	}
	limit, err := b.limiter(ctx, state, keep)
	if err != nil {
		return err
	}
	if err := saveBackup(&f, state, b.protection, limit); err != nil {
		if errors.Is(err, syscall.ENOSPC) && b.newest.Path != "" { // the operator may have lowered Keep to make room
			err = errors.Join(err, b.removeOld(keep))
		}
		return err
	}
	b.newest, b.counted = f, false
	b.log.Info("backup", "file", f.Path, "bytes", f.FileBytes)
	return b.removeOld(keep)
}

func (b *backups) restoredSinceNewest(state *fsm.State) bool {
	return b.newest.Path != "" && state.Epoch() > b.newest.Epoch
}

// checkWorthSaving refuses a backup that would look better than it is. A node that is cut off still saves its
// last state once, because it may be the only survivor.
func (b *backups) checkWorthSaving(state *fsm.State, now time.Time, age time.Duration) error {
	saved := state.Revision() <= b.newest.Revision
	switch {
	case age == UnknownAge, age >= min(outdatedAge, b.plan.Interval) && (saved || now.Add(-age).Sub(b.newest.At) < time.Second):
		return errStoreOutdated
	case b.newest.Path == "" && isUnused(state):
		return errStoreUnused
	}
	return nil
}

// isUnused reports whether a backup would hold no more than a bootstrap creates. Keys that expire don't
// count, because running programs put them into a new cluster by themselves. Nor do the records of their canaries.
func isUnused(state *fsm.State) bool {
	if counts := state.Counts(); wasRestored(state) || counts.Fences > 0 || counts.Principals > 1 {
		return false
	}
	for e := range state.Entries("", "") {
		if !state.LeavesOut(e, state.Level()) && !fsm.IsCanaryRecord(e.Key) {
			return false
		}
	}
	return yieldsNothing(state.Policies()) && yieldsNothing(state.Issuers()) && yieldsNothing(state.Required("", ""))
}

func yieldsNothing[T any](all iter.Seq[T]) bool {
	for range all {
		return false
	}
	return true
}

// checkRestored notices a cluster that has replaced another one, but has not got its data.
func (b *backups) checkRestored(state *fsm.State) error {
	if b.foreign == "" || wasRestored(state) {
		return nil
	}
	if _, err := os.Stat(b.foreign); err != nil {
		b.foreign = ""
		_, _ = b.listFiles(state.ClusterID()) // the next backup reports a missing directory
	}
	if b.foreign == "" {
		return nil
	}
	return fmt.Errorf("found %s", b.foreign)
}

func wasRestored(state *fsm.State) bool {
	_, restore := state.Floor()
	return restore != nil
}
