//go:build linux

package network

import (
	"context"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The cases run in real time. This file keeps a busy machine from deciding their results.

// harmlessStall is how long a round trip through the driver and the store may take. A new connection needs
// several, and the promise gives it a second.
const harmlessStall = 400 * time.Millisecond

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

// stallMeter times round trips that no fault of a site can delay.
type stallMeter struct {
	mu   sync.Mutex // held during a round trip, so that longest includes it
	took map[time.Time]time.Duration
}

func startStallMeter(ctx context.Context, roundTrip func()) *stallMeter {
	const pause = 250 * time.Millisecond
	m := &stallMeter{took: map[time.Time]time.Duration{}}
	go func() {
		for ctx.Err() == nil {
			m.mu.Lock()
			due := time.Now().Add(pause)
			<-time.After(pause)
			roundTrip()
			m.took[time.Now()] = time.Since(due)
			m.mu.Unlock()
		}
	}()
	return m
}

func (m *stallMeter) longest(since time.Time) (longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for end, took := range m.took {
		if end.After(since) {
			longest = max(longest, took)
		}
	}
	return longest.Round(time.Millisecond)
}
