//go:build linux

package ui

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a newcomer who follows the README does not get to see a refused late write.
func TestFirstMinute(t *testing.T) {
	t.Parallel()
	p := open(t, startDev(t))
	p.press("See fencing at work")
	p.press("Run the late-worker story")
	p.see("A late write of worker A with token 1 was refused, because worker B had taken over with token 2")
	p.visit("#/overview")
	p.see("Nothing needs attention")
}

// startDev runs fencekv dev, and returns the link to the console that it prints.
func startDev(t *testing.T) (link string) {
	t.Helper()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	dev := exec.CommandContext(t.Context(), os.Getenv(harness.BinaryVariable), "dev", "--port=0")
	dev.Stdout, dev.Stderr = output, os.Stderr
	dev.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT}
	dev.Cancel = func() error { return dev.Process.Signal(os.Interrupt) }
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := dev.Wait(); !dev.ProcessState.Success() {
			t.Errorf("fencekv dev after Ctrl-C: %v", err)
		}
	})
	harness.Await(t, "a link to the console", func() bool {
		printed, _ := os.ReadFile(output.Name())
		link = string(regexp.MustCompile(`http://\S+/ui/`).Find(printed))
		return link != ""
	})
	return link
}
