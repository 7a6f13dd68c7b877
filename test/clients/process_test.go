//go:build linux

package clients

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// process returns a command that is killed at the end of the test, together with its children.
// Its Wait returns even if a child has left the process group and keeps the output open.
func process(t *testing.T, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.SysProcAttr, cmd.WaitDelay = local.ChildAttributes(), harness.Patience
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// If this fails, a program that hangs can block the cleanup of its test, or its children outlive that.
func TestProcessEndsWithItsChildren(t *testing.T) {
	t.Parallel()
	output, input, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	t.Run("the program's test", func(t *testing.T) {
		defer input.Close()
		cmd := process(t, "sh", "-c", `trap "" TERM QUIT; sleep 600 & echo started; wait`)
		cmd.ExtraFiles = []*os.File{input}
		receive(t, "the start", startProgram(t, "sh", cmd).shown)
	})
	if err := output.SetReadDeadline(time.Now().Add(harness.Patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(output); err != nil {
		t.Errorf("the child has survived: %v", err)
	}
}
