package serve

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/trouble"
)

// If this fails, a mount that hangs keeps a member from starting, or nobody is told, or its return goes unnoticed.
func TestSideDutyThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back, troubles := make(chan struct{}), trouble.NewSet(t.Context().Done())
		duty := &sideDuty{kind: trouble.AuditLog, open: func() error { <-back; return nil }}
		if err := duty.start(true); err != nil {
			t.Fatal(err)
		}
		go duty.supervise(t.Context().Done(), troubles, hclog.NewNullLogger())
		time.Sleep(time.Hour)
		if len(troubles.Current()) != 1 {
			t.Error("the duty hangs, and is not reported")
		}
		close(back)
		time.Sleep(2 * sideDutyInterval)
		if left := troubles.Current(); len(left) != 0 {
			t.Errorf("after its return: %v", left)
		}
	})
}

// If this fails, a member stays down for lack of something that it does not need to serve.
func TestOnlyNewNodeNeedsShellAndSecret(t *testing.T) {
	usual := backupShell
	defer func() { backupShell = usual }()
	backupShell = func() (string, []string) { return filepath.Join(t.TempDir(), "sh"), nil }
	for _, flags := range [][]string{{"--admin-secret-file", os.DevNull}, {"--backup-dir", ".", "--backup-command", "true"}} {
		dir := t.TempDir()
		flags = append(flags, "--name", "n1", "--data", dir)
		identity, err := cluster.LoadOrCreateIdentity(dir, "n1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := loadLine(t, "", nil, flags...); err == nil {
			t.Errorf("a new node accepts %q", flags)
		}
		if err := identity.SetClusterID(dir, "c1"); err != nil {
			t.Fatal(err)
		}
		if _, err := loadLine(t, "", nil, flags...); err != nil {
			t.Errorf("a member refuses %q: %v", flags, err)
		}
	}
}
