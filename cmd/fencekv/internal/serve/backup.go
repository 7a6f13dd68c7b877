package serve

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// backupShell returns the shell for --backup-command, with its options. It prefers one with pipefail.
// Without that, "encrypt {} | upload" succeeds even if encrypt fails and the upload is empty.
//
// The answer is kept from validateBackupCommand, because package exec can't be used after
// proc.ReapOrphans.
var backupShell = sync.OnceValues(func() (path string, options []string) {
	for _, path := range []string{"/bin/sh", "/bin/bash"} {
		if exec.Command(path, "-o", "pipefail", "-c", ":").Run() == nil {
			return path, []string{"-o", "pipefail"}
		}
	}
	return "/bin/sh", nil
})

func (c *serveConfig) parseBackupRecipients() (err error) {
	if c.node.Backups.Recipients, err = keyfile.ParseRecipients(c.recipients); err != nil {
		return fmt.Errorf("--backup-recipient: %w", err)
	}
	return nil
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
		if c.isMember() {
			return nil // it serves, and reports its failed backups
		}
		return fmt.Errorf("--backup-command needs a shell: %w\nIn a container, use an image with a shell and your tool", err)
	}
	if said, err := exec.Command(shell, "-n", "-c", c.backupCommand).CombinedOutput(); err != nil {
		return fmt.Errorf("the shell can't read --backup-command: %s", redact.Credentials(strings.TrimSpace(string(said))))
	}
	return nil
}

// runBackupCommand runs the command of --backup-command for one file. When ctx ends, it kills the
// command and everything that it has started.
//
// The output may contain credentials that redact misses. So it goes to the log, and not into the
// error, which the node shows in its status.
func runBackupCommand(ctx context.Context, command, file string, log hclog.Logger) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	// The file is an argument, so the shell never reads its name as code.
	script := strings.NewReplacer(`'{}'`, `"$1"`, `"{}"`, `"$1"`, `{}`, `"$1"`).Replace(command)
	shell, options := backupShell()
	var output proc.Tail
	err = proc.Run(ctx, proc.Command{
		Path: shell, Argv: slices.Concat([]string{shell}, options, []string{"-c", script, "sh", file}), Env: os.Environ(),
		Stdout: &output, Stderr: &output, Background: true,
	})
	if err == nil {
		return nil
	}
	log.Error("output of --backup-command", "file", file, "output", redact.Credentials(strings.TrimSpace(string(output))))
	if ctx.Err() != nil {
		return errors.New("--backup-command took too long and was killed. The node's log has its output")
	}
	return fmt.Errorf("--backup-command failed (%w). The node's log has its output", err)
}
