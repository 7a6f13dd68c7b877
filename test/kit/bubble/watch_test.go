package bubble_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestWatchOverFaults watches keys while writers change them, and nodes are killed, paused and
// restarted. Each reader must get every revision once and in order, and never half a transaction.
// In the end it must have exactly the contents of the store.
func TestWatchOverFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		both, opened := dialBoth(t, c, client.Config{Timeout: harness.Patience}), 0
		open := func() *client.Client { // readers and writers use the two kinds of connection in turn
			opened++
			return both[opened%2]
		}
		reading, stopReading := context.WithCancel(t.Context())
		defer stopReading()
		var readers, writers sync.WaitGroup
		followed := make([]*replica, 4)
		for i := range followed {
			r := &replica{t: t, keys: map[string]string{}, changed: make(chan struct{}, 1)}
			followed[i] = r
			reader := open()
			readers.Go(func() { r.follow(reading, reader) })
		}
		writing, stopWriting := context.WithCancel(t.Context())
		for i := range 3 {
			writer := open()
			writers.Go(func() {
				for n := 0; writing.Err() == nil; n++ {
					pair := []client.Op{
						client.PutOp("w/a", fmt.Appendf(nil, "%d-%d", i, n), client.Condition{}),
						client.PutOp("w/b", fmt.Appendf(nil, "%d-%d", i, n), client.Condition{}),
					}
					if _, err := writer.Txn(t.Context(), "w/", pair); err != nil {
						t.Error(err)
					}
					if _, err := writer.Put(t.Context(), fmt.Sprintf("w/%d/%d", i, n%7), fmt.Append(nil, n)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		rng := rand.New(rand.NewPCG(1, 2))
		for fault := range 6 {
			followed[0].await(c.Leader().Status(t).Revision + 30)
			n := c.Leader()
			if fault%3 == 2 {
				n = c.Nodes[rng.IntN(3)]
			}
			if fault%2 == 0 {
				n.Kill()
			} else {
				n.Stop()
			}
			c.Leader()
			n.Start()
			c.AwaitReady()
		}
		stopWriting()
		writers.Wait()
		want, last := contents(t, open())
		for i, r := range followed {
			r.await(last)
			if len(r.keys) != len(want) {
				t.Errorf("reader %d has %d keys, the store %d", i, len(r.keys), len(want))
			}
			for key, value := range want {
				if r.keys[key] != value {
					t.Errorf("reader %d has %q at %s, the store %q", i, r.keys[key], key, value)
				}
			}
		}
		stopReading()
		readers.Wait()
		t.Logf("%d revisions", last)
	})
}

// contents returns the keys under w/ and the newest revision among them.
func contents(t *testing.T, store *client.Client) (values map[string]string, last uint64) {
	t.Helper()
	values = map[string]string{}
	for key, err := range store.All(t.Context(), "w/", client.Values()) {
		if err != nil {
			t.Fatal(err)
		}
		value, err := key.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		values[key.Key], last = string(value), max(last, key.Revision)
	}
	return values, last
}

// replica is the copy of the store that a reader has built from changes.
type replica struct {
	t       *testing.T
	mu      sync.Mutex
	keys    map[string]string
	newest  uint64
	changed chan struct{}
}

func (r *replica) follow(ctx context.Context, c *client.Client) {
	for e, err := range c.Watch(ctx, "w/", 0) {
		if err != nil {
			if ctx.Err() == nil {
				r.t.Errorf("the watch ends: %v", err)
			}
			return
		}
		r.take(e)
	}
}

func (r *replica) take(e *client.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Revision <= r.newest || e.Type != wire.WatchChange {
		r.t.Errorf("after revision %d comes %+v", r.newest, e)
	}
	r.newest = e.Revision
	for _, k := range e.Changes {
		value, err := k.Bytes()
		if err != nil {
			r.t.Error(err)
		}
		r.keys[k.Key] = string(value)
	}
	if r.keys["w/a"] != r.keys["w/b"] {
		r.t.Errorf("at revision %d a transaction is there by half", e.Revision)
	}
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// await waits until the reader has reached a revision.
func (r *replica) await(revision uint64) {
	r.t.Helper()
	for limit := time.After(harness.Patience); ; {
		r.mu.Lock()
		newest := r.newest
		r.mu.Unlock()
		if newest >= revision {
			return
		}
		select {
		case <-r.changed:
		case <-limit:
			r.t.Fatalf("the reader is at revision %d of %d", newest, revision)
		}
	}
}
