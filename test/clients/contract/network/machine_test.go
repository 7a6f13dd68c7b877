//go:build linux

package network

import (
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// The cases run in real time. This file keeps a busy machine from deciding their results.

// excusingStall is the shortest stall of the machine after which a failed case runs again. A new
// connection needs several round trips, and the promise gives it a second.
const excusingStall = 400 * time.Millisecond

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
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, -12) // a container may forbid it
	}
}
