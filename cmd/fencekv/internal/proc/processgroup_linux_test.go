package proc

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// If this fails, fencekv lock waits for ever for processes that have already ended.
func TestGroupRuns(t *testing.T) {
	start := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(name, args...)
		cmd.SysProcAttr = local.ChildAttributes()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	running, ended := start("sleep", "1000"), start("true")
	for begun := time.Now(); groupRuns(ended.Process.Pid); time.Sleep(5 * time.Millisecond) {
		if time.Since(begun) > 30*time.Second {
			t.Fatal("a group of processes that have ended runs")
		}
	}
	if err := syscall.Kill(-ended.Process.Pid, 0); err != nil {
		t.Errorf("it was waited for: %v", err)
	}
	if !groupRuns(running.Process.Pid) {
		t.Error("a group that runs does not")
	}
	if err := errors.Join(running.Process.Kill(), ended.Wait()); err != nil {
		t.Error(err)
	}
	_ = running.Wait() // it was killed
	if groupRuns(running.Process.Pid) {
		t.Error("a group that is gone runs")
	}
}
