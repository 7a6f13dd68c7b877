//go:build linux

package network

import (
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The cases run in real time. This file keeps a busy machine from deciding their results.

// excusingStall is the shortest stall of the machine after which a failed case runs again. A new
// connection needs several round trips, and the promise gives it a second.
const excusingStall = 400 * time.Millisecond

const niceness = -12

// avoidStalls keeps this process and its children from waiting behind others for a core or a disk.
func avoidStalls(t *testing.T) {
	debug.SetGCPercent(400)
	if _, err := os.Stat("/dev/shm"); err == nil {
		t.Setenv("TMPDIR", "/dev/shm")
	}
	threads, err := os.ReadDir("/proc/self/task")
	must(t, err)
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, niceness) // a container may forbid it
	}
	t.Cleanup(favorSession(os.Getpid()))
}

// favorSession raises the priority of a process's session. Linux may share the cores by session, and the
// priority of a process then counts only within its own.
func favorSession(pid int) (restore func()) {
	name := fmt.Sprintf("/proc/%d/autogroup", pid)
	text, _ := os.ReadFile(name) // a kernel may lack it
	_, before, found := strings.Cut(strings.TrimSpace(string(text)), " nice ")
	if !found {
		return func() {}
	}
	set := func(value string) { _ = os.WriteFile(name, []byte(value), 0) } // a container may forbid it
	set(strconv.Itoa(niceness))
	return func() { set(before) }
}
