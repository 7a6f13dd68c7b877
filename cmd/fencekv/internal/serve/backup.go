package serve

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/internal/local"
)

// backupShell returns the shell for --backup-command, with its options. It prefers one with pipefail.
// Without that, "encrypt {} | upload" succeeds even if encrypt fails and the upload is empty.
func backupShell() (path string, options []string) {
	for _, path := range []string{"/bin/sh", "/bin/bash"} {
		if exec.Command(path, "-o", "pipefail", "-c", ":").Run() == nil {
			return path, []string{"-o", "pipefail"}
		}
	}
	return "/bin/sh", nil
}

// validateBackupCommand finds the mistakes that would otherwise show only at the next backup.
func (c *serveConfig) validateBackupCommand() error {
	if c.backupCommand == "" {
		return nil
	}
	if c.node.Backups.Dir == "" {
		return errors.New("--backup-command has nothing to copy\nGive --backup-dir, too")
	}
	shell, _ := backupShell()
	if _, err := os.Stat(shell); err != nil {
		return fmt.Errorf("--backup-command needs a shell: %w\nIn a container, use an image with a shell and your tool", err)
	}
	if said, err := exec.Command(shell, "-n", "-c", c.backupCommand).CombinedOutput(); err != nil {
		return fmt.Errorf("the shell can't read --backup-command: %s", strings.TrimSpace(string(said)))
	}
	return nil
}

// runBackupCommand runs the command of --backup-command for one file. When ctx ends, it kills the
// command and everything that it has started.
//
// The output may contain credentials. So it goes to the log, and not into the error, which the node
// shows in its status.
func runBackupCommand(ctx context.Context, command, file string, log hclog.Logger) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	// The file is an argument, so the shell never reads its name as code.
	script := strings.NewReplacer(`'{}'`, `"$1"`, `"{}"`, `"$1"`, `{}`, `"$1"`).Replace(command)
	shell, options := backupShell()
	cmd := exec.CommandContext(ctx, shell, append(options, "-c", script, "sh", file)...)
	var output lastBytes
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = local.ChildAttributes()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	runtime.LockOSThread() // the kernel ties the death signal of ChildAttributes to this thread
	defer runtime.UnlockOSThread()
	err = cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // ssh may leave a process that keeps the output open
		return nil
	}
	log.Error("output of --backup-command", "file", file, "output", strings.TrimSpace(string(output)))
	if ctx.Err() != nil {
		return errors.New("--backup-command took too long and was killed. The node's log has its output")
	}
	return fmt.Errorf("--backup-command failed (%w). The node's log has its output", err)
}

// lastBytes keeps the last 4 KiB that were written to it.
type lastBytes []byte

func (l *lastBytes) Write(p []byte) (int, error) {
	all := append(*l, p...)
	*l = all[max(0, len(all)-4<<10):]
	return len(p), nil
}
