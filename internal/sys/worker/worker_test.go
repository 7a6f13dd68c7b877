package worker

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, a response stays in the queue of its link, or an idle link keeps a goroutine.
func TestEveryWakeIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked, seen atomic.Int64
		var working atomic.Bool
		w := New(func() {
			if working.Swap(true) {
				t.Error("the function runs twice at once")
			}
			seen.Store(asked.Load())
			working.Store(false)
		}, nil)
		for _, gap := range []time.Duration{0, busyGap, 0, linger, linger, 2 * linger, 0, time.Hour} {
			for range 20 {
				var callers sync.WaitGroup
				for range 4 {
					callers.Go(func() {
						asked.Add(1)
						w.Wake()
					})
				}
				callers.Wait()
				synctest.Wait()
				if seen.Load() != asked.Load() {
					t.Fatalf("with gaps of %s: %d of %d were served", gap, seen.Load(), asked.Load())
				}
				time.Sleep(gap)
			}
		}
		if w.wakes.Load() != 0 {
			t.Error("the goroutine has stayed")
		}
	})
}
