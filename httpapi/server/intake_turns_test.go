package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	fencekv "github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi"
)

// connectInLongLap returns a client of the kind "link" or "plain". Its listener is in a lap that lasts until endLap,
// and has no place in the full lane.
func connectInLongLap(t *testing.T, s *Server, kind string, full inputLane) (c *fencekv.Client, in *intake, endLap func()) {
	bounded := newBoundedListener(must(net.Listen("tcp", "127.0.0.1:0")), 0, 0, nil)
	in = bounded.intake
	lapEnded := make(chan struct{})
	endLap = sync.OnceFunc(func() { close(lapEnded) })
	in.yield = func(time.Duration) { <-lapEnded }
	in.begin()
	long := &lap{}
	for lane := range inputLanes {
		if lane != full {
			long.places[lane].Store(1 << 30)
		}
	}
	in.lap.Store(long)
	server := httpapi.NewHTTPServer("", s.handler)
	go server.Serve(bounded)
	t.Cleanup(func() { server.Close() })
	t.Cleanup(endLap)

	cfg := fencekv.Config{Endpoints: []string{s.URL}, Timeout: time.Minute}
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, bounded.Addr().String())
	}
	if kind == "link" {
		cfg.Dial = dial
	} else {
		cfg.Transport = &http.Transport{DialContext: dial}
	}
	c = must(fencekv.New(cfg))
	t.Cleanup(func() { c.Close() })
	if kind == "link" {
		must(c.Put(t.Context(), "k", nil))
		awaitLink(t, c)
	}
	return c, in, endLap
}

// If this fails, a link with thousands of callers makes a lap last for seconds, and other clients lose their locks.
func TestBatchesOfCallsWaitInTheQueue(t *testing.T) {
	c, in, endLap := connectInLongLap(t, startNode(t, t.TempDir(), func(*Options) {}), "link", heavyLane)
	var callers sync.WaitGroup
	for range 8 * lightCalls {
		callers.Go(func() {
			if _, err := c.Put(t.Context(), "k", nil); err != nil {
				t.Error(err)
			}
		})
	}
	await(t, "the link in the queue", func() bool { return in.waiting.Load() > 0 })
	endLap()
	callers.Wait()
}

// If this fails, large writes time out on a slow node, because they wait for a further lap after each part. Or all
// arrive at once, and holders lose their locks.
func TestLargeValueNeedsOneTurn(t *testing.T) {
	s := startNode(t, t.TempDir(), func(*Options) {})
	for _, kind := range []string{"link", "plain"} {
		c, in, _ := connectInLongLap(t, s, kind, heavyLane)
		for range firstReads {
			must(c.Put(t.Context(), "k", nil))
		}
		free := &in.lap.Load().places[heavyLane]
		free.Store(100)
		must(c.Put(t.Context(), "large", make([]byte, 250<<10)))
		if taken := 100 - free.Load(); taken != 1 {
			t.Errorf("%s: the value has taken %d turns of heavy callers, want 1", kind, taken)
		}
	}
}

// If this fails, a program with many locks loses them on a slow node, because its renewals wait behind heavy callers.
func TestRenewalsAreNotHeavy(t *testing.T) {
	s := startNode(t, t.TempDir(), func(*Options) {})
	c, in, _ := connectInLongLap(t, s, "link", heavyLane)
	in.lap.Load().places[heavyLane].Store(1 << 30)
	deadlines := map[*fencekv.Lease]time.Time{}
	for i := range 3 * lightCalls {
		lease := must(c.Lock(t.Context(), fmt.Sprint("lock", i), fencekv.LockOptions{}))
		deadlines[lease] = lease.Deadline()
	}
	before := in.lap.Load().places[heavyLane].Load()
	for lease, first := range deadlines {
		await(t, "a renewal", func() bool { return lease.Deadline().Sub(first) > time.Second })
	}
	if taken := before - in.lap.Load().places[heavyLane].Load(); taken > 0 {
		t.Errorf("renewals have taken %d turns of heavy callers", taken)
	}
}

// If this fails, one write for hundreds of watchers keeps a slow node from Raft, renewals and probes. Or a watcher
// misses what was written while it waited.
func TestWatchersWaitInTheQueue(t *testing.T) {
	s := startNode(t, t.TempDir(), func(*Options) {})
	writer := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, Transport: &http.Transport{}, Timeout: time.Minute}))
	defer writer.Close()
	before := must(writer.Put(t.Context(), "k", nil)).Revision
	for _, name := range []string{"link", "plain"} {
		t.Run(name, func(t *testing.T) {
			c, in, endLap := connectInLongLap(t, s, name, watcherLane)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			const writes = 3
			revisions := make(chan uint64, writes)
			go func() {
				defer close(revisions)
				for event, err := range c.Watch(ctx, name, before) {
					if err == nil && len(event.Changes) > 0 {
						revisions <- event.Revision
					}
				}
			}()
			var written []uint64
			for range writes {
				written = append(written, must(writer.Put(ctx, name, nil)).Revision)
				await(t, "the watcher in the queue", func() bool { return in.waiting.Load() > 0 })
			}
			endLap()
			for _, want := range written {
				if got := <-revisions; got != want {
					t.Errorf("the watcher has got revision %d, want %d", got, want)
				}
			}
		})
	}
}
