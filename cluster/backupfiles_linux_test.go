package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/diskid"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// growBesideLog makes the store large, and puts a log with a mark on the disk of the backups.
func (s *backupStory) growBesideLog(dir string, mark uint64) *storage.Stores {
	return s.growTo(24, dir, mark) // several times what a pace frees in one step
}

// growTo is growBesideLog for a number of values with 256 KiB each.
func (s *backupStory) growTo(values int, dir string, mark uint64) *storage.Stores {
	stores, err := storage.Open(storage.Config{Dir: dir, StorageLow: mark})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = stores.Close() })
	s.room = backupRoom{
		own: stores.Room, nextSize: func() uint64 { return 64 << 20 },
		others: func(context.Context) []storage.Usage { return nil },
	}
	for n := range values {
		value := make([]byte, 256<<10)
		_, _ = rand.Read(value) // it never fails
		s.apply(fmt.Sprint(n), &fsm.Put{Key: fmt.Sprint(n), Value: value})
	}
	return stores
}

// If this fails, backups fill the disk of the log until the cluster refuses writes.
func TestBackupLeavesTheMark(t *testing.T) {
	s := newBackupStory(t)
	disk := harness.NewDisk(t, 64)
	s.plan.Dir, s.now = disk.Path(), s.start
	s.growBesideLog(filepath.Join(disk.Path(), "data"), 32<<20)
	s.step(t.Context(), s.store, 0)
	if failed := s.status.Load().Failed; !strings.Contains(failed, "must stay for the log") {
		t.Errorf("the backup ends with %q", failed)
	}
}

// If this fails, backups take the space that logs and snapshots will need, and writes are refused for good.
func TestBackupsLeaveRoomToGrow(t *testing.T) {
	const mark, mib = 8 << 20, 1 << 20
	for name, test := range map[string]struct {
		values, neighbors int
		diskMiB, leastMiB int64 // the least is a quarter above the mark, and four segments and 2.5 snapshots for each node
	}{
		"one node":      {24, 0, 150, 10 + 64 + 15},
		"small backups": {3, 0, 128, 10 + 64},
		"two nodes":     {24, 1, 240, 10 + 2*(64+15)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBackupStory(t)
			disk := harness.NewDisk(t, test.diskMiB)
			s.plan.Dir, s.plan.Keep, s.now = disk.Path(), 1000, s.start
			own := s.growTo(test.values, filepath.Join(disk.Path(), "data"), mark).Room.Usage()
			far := own
			far.Disk = "of another machine"
			s.room.others = func(context.Context) []storage.Usage {
				return append(slices.Repeat([]storage.Usage{own}, test.neighbors), far)
			}
			for s.status.Load().Failed == "" {
				s.now = s.now.Add(s.plan.Interval)
				s.step(t.Context(), s.store, 0)
			}
			failed, free := s.status.Load().Failed, disk.Free()/mib
			if !strings.Contains(failed, "must stay") || free < test.leastMiB || free > test.leastMiB+8 {
				t.Errorf("backups leave %d MiB, want a little more than %d. They end with %q", free, test.leastMiB, failed)
			}

			// A download has the same limit, but only on that disk. A small one has none.
			node := &Node{backupRoom: s.room}
			if err := node.CheckDownload(t.Context(), s.store, own.Disk); (err != nil) != (test.values > 4) {
				t.Errorf("a download to the same disk: %v", err)
			}
			if err := node.CheckDownload(t.Context(), s.store, diskid.Of(t.TempDir())); err != nil {
				t.Errorf("a download to another disk: %v", err)
			}

			// A backup that replaces another one takes no more space.
			files, _ := s.listFiles(s.store.ClusterID())
			s.plan.Keep = len(files)
			if s.step(t.Context(), s.store, 0); s.status.Load().Failed != "" {
				t.Errorf("in place of the oldest backup: %s", s.status.Load().Failed)
			}
		})
	}
}

// If this fails, a lower --backup-keep frees nothing, and backups never resume on a disk that they have filled.
func TestLowerKeepMakesRoom(t *testing.T) {
	s := newBackupStory(t)
	disk := harness.NewDisk(t, 64)
	s.dir, s.plan.Dir = disk.Path(), disk.Path()
	s.put("key")
	s.at(0, "old@0")
	s.at(60, "old@0", "old@60")
	s.growBesideLog(filepath.Join(disk.Path(), "data"), 32<<20)
	s.plan.Keep, s.now = 1, s.start.Add(2*s.plan.Interval)
	s.step(t.Context(), s.store, 0)
	left, _ := filepath.Glob(filepath.Join(disk.Path(), "*.fksnap"))
	if s.status.Load().Failed == "" || len(left) != 1 || left[0] != s.newest.Path {
		t.Errorf("after the failure %q, the backups are %q. Want only %s", s.status.Load().Failed, left, s.newest.Path)
	}
}

// If this fails, --backup-keep cuts off a backup that a container has mounted as a single file.
func TestPruningLeavesMountedBackupWhole(t *testing.T) {
	s := newBackupStory(t)
	stores := s.growBesideLog(t.TempDir(), 0)
	s.at(0, "old@0")
	oldest := s.newest
	// Like a mount, O_PATH keeps a file without a name and without opening it. It needs no privileges.
	mount, err := os.OpenFile(oldest.Path, unix.O_PATH, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer mount.Close()
	s.at(60, "old@0", "old@60")
	s.at(120, "old@60", "old@120")
	_ = stores.Close() // which waits until deleted files are freed
	oldest.Path = fmt.Sprint("/proc/self/fd/", mount.Fd())
	if err := oldest.Read(nil, verifyBackup); err != nil {
		t.Errorf("the mounted backup: %v", err)
	}
}
