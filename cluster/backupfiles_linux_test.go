package cluster

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// growBesideLog makes the store large, and puts a log with a mark on the disk of the backups.
func (s *backupStory) growBesideLog(dir string, mark uint64) *storage.Stores {
	stores, err := storage.Open(storage.Config{Dir: dir, StorageLow: mark})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = stores.Close() })
	s.room = stores.Room
	for n := range 24 { // several times what a pace frees in one step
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
