package serve

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

func TestMain(m *testing.M) {
	proc.RunHelper()
	m.Run()
}

// If this fails, backups in a directory with an unusual name never leave the machine.
func TestBackupCommandGetsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), `it's "a" $(false) file`)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{`test -f {}`, `test -f '{}'`, `test -f "{}"`, `cp {} {}.copy && test -f {}.copy`} {
		if err := runBackupCommand(t.Context(), command, file, hclog.NewNullLogger()); err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
}

// If this fails, nobody can see why a copy failed, or whoever reads metrics sees the tool's password.
func TestBackupCommandFails(t *testing.T) {
	var log strings.Builder
	err := runBackupCommand(t.Context(), "seq 100000; echo sig=swordfish hunter2 >&2; exit 3", "file", hclog.New(&hclog.LoggerOptions{Output: &log}))
	if strings.Contains(log.String(), "swordfish") {
		t.Error("the log has the signature of a URL")
	}
	if err == nil || !strings.Contains(err.Error(), "exit status 3") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the error is %v", err)
	}
	if !strings.Contains(log.String(), "hunter2") || log.Len() > 16<<10 {
		t.Errorf("the log has %d bytes, and should have the end of the output", log.Len())
	}
}

// If this fails, an empty upload counts as a backup.
func TestBackupCommandFailsInPipeline(t *testing.T) {
	if runBackupCommand(t.Context(), "false {} | cat", "file", hclog.NewNullLogger()) == nil {
		t.Error("the pipeline counts as a success, although its first command failed")
	}
}

// If this fails, uploads that hang pile up on the machine.
func TestBackupCommandIsKilled(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- runBackupCommand(ctx, "(sleep 30; echo alive) >{} & wait", pipe, hclog.NewNullLogger())
	}()
	child, err := os.Open(pipe) // returns when the child runs
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	if <-ended == nil {
		t.Error("a command that was killed counts as a success")
	}
	if said, _ := io.ReadAll(child); len(said) > 0 {
		t.Error("a child of the command has survived")
	}
}

// If this fails, backups lack the offline key, or a private key in the wrong place gets into the log.
func TestBackupRecipients(t *testing.T) {
	first, _ := keyfile.Generate()
	second, _ := keyfile.Generate()
	a, b, private := first.Recipient().String(), second.Recipient().String(), fmt.Sprint(first.Identities()[0])
	for name, load := range map[string]func(a, b string) (serveConfig, error){
		"flags": func(a, b string) (serveConfig, error) {
			return loadLine(t, "", nil, "--backup-dir=b", "--backup-recipient", a, "--backup-recipient", b)
		},
		"variable": func(a, b string) (serveConfig, error) {
			return loadLine(t, "", []string{"FENCEKV_BACKUP_RECIPIENT=" + a + "," + b}, "--backup-dir=b")
		},
		"list in the file": func(a, b string) (serveConfig, error) {
			return loadLine(t, "backup-dir: b\nbackup-recipient:\n- "+a+"\n- "+b+"\n", nil)
		},
		"text in the file": func(a, b string) (serveConfig, error) {
			return loadLine(t, "backup-dir: b\nbackup-recipient: |\n  "+a+"\n  "+b+"\n", nil)
		},
	} {
		if cfg, err := load(a, b); err != nil || fmt.Sprint(cfg.node.Backups.Recipients) != fmt.Sprint([]string{a, b}) {
			t.Errorf("%s: %v, %v", name, cfg.node.Backups.Recipients, err)
		}
		if _, err := load(a, private); err == nil || !strings.Contains(err.Error(), "a private key") || strings.Contains(err.Error(), private[20:]) {
			t.Errorf("%s, with a private key: %v", name, err)
		}
	}
	if _, err := loadLine(t, "", nil, "--backup-dir=b", "--backup-recipient="); err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("an empty recipient: %v", err)
	}
	if _, err := loadLine(t, "", nil, "--backup-recipient", a); err != nil {
		t.Errorf("a recipient for downloaded backups alone: %v", err)
	}
}
