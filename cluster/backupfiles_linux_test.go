package cluster

import (
	"crypto/rand"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/bulk"
)

// If this fails, --backup-keep cuts off a backup that a container has mounted as a single file.
func TestPruningLeavesMountedBackupWhole(t *testing.T) {
	s := newBackupStory(t)
	s.pace = bulk.NewPace(s.dir)
	for n := range 24 { // several times what a pace frees in one step
		value := make([]byte, 256<<10)
		_, _ = rand.Read(value) // it never fails
		s.apply(fmt.Sprint(n), &fsm.Put{Key: fmt.Sprint(n), Value: value})
	}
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
	s.pace.Flush()
	oldest.Path = fmt.Sprint("/proc/self/fd/", mount.Fd())
	if err := oldest.Read(nil, verifyBackup); err != nil {
		t.Errorf("the mounted backup: %v", err)
	}
}
