package bubble_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestClientOverFaults runs a worker on each kind of connection while leaders are killed and stopped.
// Each must keep its lock, and each of its writes must take effect exactly once.
func TestClientOverFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		var workers []*clientWork
		var working sync.WaitGroup
		for i, worker := range dialBoth(t, c, client.Config{}) {
			prefix := []string{"http/", "link/"}[i]
			lease, err := worker.Lock(t.Context(), prefix, client.LockOptions{})
			if err != nil {
				t.Fatal(err)
			}
			w := &clientWork{client: worker, lease: lease, key: prefix + "n"}
			workers = append(workers, w)
			working.Go(func() { w.run(t) })
		}
		progress := func() {
			for _, w := range workers {
				w.progress(t)
			}
		}
		for range 2 {
			progress()
			old := c.Leader()
			old.Kill()
			progress()
			old.Start()
			c.AwaitReady()
			old = c.Leader()
			old.Pause(5 * time.Second)
			progress()
			c.AwaitReady()
		}
		for _, w := range workers {
			w.stop.Store(true)
		}
		working.Wait()
		for _, w := range workers {
			if w.lease.Context().Err() != nil {
				t.Errorf("the lease for %s: %v", w.key, context.Cause(w.lease.Context()))
			}
			e, err := w.client.Get(t.Context(), w.key)
			if err != nil || e.Version != w.done.Load() || string(e.Value) != fmt.Sprint(e.Version) {
				t.Fatalf("%s after %d writes: %+v, %v", w.key, w.done.Load(), e, err)
			}
			if err := w.lease.Release(t.Context()); err != nil {
				t.Errorf("release for %s: %v", w.key, err)
			}
			t.Logf("%s: %d writes, %d of them answered by a resend", w.key, e.Version, w.replays)
		}
	})
}

// clientWork writes one key under a lease, one write after the other.
type clientWork struct {
	client  *client.Client
	lease   *client.Lease
	key     string
	done    atomic.Uint64
	replays int
	stop    atomic.Bool
}

// run writes until stop. It still waits for the answer to its last write.
func (w *clientWork) run(t *testing.T) {
	for i := uint64(1); !w.stop.Load(); i++ {
		written, err := w.client.Put(w.lease.Context(), w.key, fmt.Append(nil, i), w.lease.Fence())
		if err != nil || written.Version != i {
			t.Errorf("write %d of %s: %+v, %v", i, w.key, written, err)
			return
		}
		if written.Replayed {
			w.replays++
		}
		w.done.Store(i)
	}
}

// progress waits for a write that begins after the call.
func (w *clientWork) progress(t *testing.T) {
	t.Helper()
	from := w.done.Load()
	harness.Await(t, "the worker's writes", func() bool { return w.done.Load() >= from+2 || t.Failed() })
}
