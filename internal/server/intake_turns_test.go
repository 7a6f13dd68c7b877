package server

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	fencekv "github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi"
)

// If this fails, one write for hundreds of watchers keeps a slow node from Raft, renewals and probes. Or a watcher
// misses what was written while it waited.
func TestWatchersWaitInTheQueue(t *testing.T) {
	s := startNode(t, t.TempDir(), func(*Options) {})
	writer := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, Transport: &http.Transport{}, Timeout: time.Minute}))
	defer writer.Close()
	before := must(writer.Put(t.Context(), "k", nil)).Revision
	for _, name := range []string{"link", "plain"} {
		t.Run(name, func(t *testing.T) {
			bounded := newBoundedListener(must(net.Listen("tcp", "127.0.0.1:0")), 0, 0, nil)
			in := bounded.intake
			lapEnded := make(chan struct{})
			endLap := sync.OnceFunc(func() { close(lapEnded) })
			defer endLap()
			in.yield = func(time.Duration) { <-lapEnded }
			in.begin()
			long := &lap{} // is over, and has places for all but watchers
			for _, lane := range []inputLane{busyLane, restedLane, newLane, bulkLane} {
				long.places[lane].Store(1 << 30)
			}
			in.lap.Store(long)
			server := httpapi.NewHTTPServer("", s.handler)
			go server.Serve(bounded)
			defer server.Close()

			cfg := fencekv.Config{Endpoints: []string{s.URL}, Timeout: time.Minute}
			dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, bounded.Addr().String())
			}
			if name == "link" {
				cfg.Dial = dial
			} else {
				cfg.Transport = &http.Transport{DialContext: dial}
			}
			c := must(fencekv.New(cfg))
			defer c.Close()
			if name == "link" {
				awaitLink(t, c)
			}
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
