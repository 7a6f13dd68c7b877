package bubble_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// TestNothingStopsTheCluster runs five nodes with many faults at once. Each port has 80 idle
// connections, and the network drops everything to and from one host. The cluster must still accept
// writes. If the leader's host goes silent, too, another node must lead within two seconds, and callers
// of healthy nodes must then get their answers.
func TestNothingStopsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 5)
		var pauses []time.Duration
		for range 3 {
			round, endRound := context.WithCancel(t.Context())
			for _, n := range c.Nodes {
				idle(round, c.Dial, strings.TrimPrefix(n.URL, "http://"))
				idle(round, c.Net.Dial(round, bubble.Clients), c.Net.Address(n.Name, sim.PeerPort).String())
			}
			time.Sleep(time.Second)
			leader := c.Leader()
			others := c.Others(leader)
			silent, healthy := others[0], others[1:]
			c.Net.Silence(silent.Name)
			for _, n := range append(healthy, leader) {
				if a := n.Put(t, "k", "without a follower", nil); a.Outcome() != wire.Applied {
					t.Errorf("a write through %s while %s is silent: %s", n.Name, silent.Name, a)
				}
			}
			c.Net.Silence(leader.Name)
			pauses = append(pauses, loseLeader(t, leader, healthy))
			endRound()
			c.Net.Heal()
			time.Sleep(25 * time.Second) // until the connections that stay silent have broken
		}
		// Sometimes two nodes ask for votes at the same moment, and a second election is necessary.
		if slices.Sort(pauses); pauses[1] > 2*time.Second {
			t.Errorf("after its leader went silent, the cluster took no writes for %s", pauses)
		}
	})
}

// loseLeader checks that the healthy nodes replace a leader that has just gone silent. It returns
// how long the cluster accepted no writes.
func loseLeader(t *testing.T, leader *bubble.Node, healthy []*bubble.Node) time.Duration {
	lost := time.Now()
	var waiting sync.WaitGroup
	var written atomic.Int64 // when the cluster accepted a write again
	for _, n := range healthy {
		ask := func(method, path string, body any, right func(harness.Answer) bool) {
			a, err := n.Try(method, path, nil, body)
			if took := time.Since(lost); err != nil || !right(a) || took > 4*time.Second {
				t.Errorf("%s %s through %s after %s: %s, %v", method, path, n.Name, took, a, err)
			}
		}
		waiting.Go(func() {
			ask("PUT", harness.KV("k"), "without a leader", func(a harness.Answer) bool { return a.Outcome() == wire.Unknown })
			n.Put(t, "k", "with another leader", nil)
			written.CompareAndSwap(0, int64(time.Since(lost)))
		})
		waiting.Go(func() {
			ask("GET", harness.KV("k"), nil, func(a harness.Answer) bool { return a.Status == http.StatusOK })
		})
		waiting.Go(func() {
			ask("POST", "/v1/acquire/"+n.Name, wire.Acquire{Holder: n.Name, TTLMs: 1_000, WaitMs: 60_000},
				func(a harness.Answer) bool { return a.Outcome() != wire.Refused }) // applied if it had not left the node
		})
	}
	waiting.Wait()
	took := time.Duration(written.Load())
	t.Logf("%s went silent; the next write was applied after %s", leader.Name, took.Round(time.Millisecond))
	return took
}

// idle keeps 80 idle connections to address open. If one is closed, it opens another, at most once a second.
func idle(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), address string) {
	for range 80 {
		go func() {
			for next := time.After(0); ctx.Err() == nil; {
				<-next
				next = time.After(time.Second)
				if conn, err := dial(ctx, "tcp", address); err == nil {
					io.Copy(io.Discard, conn)
					conn.Close()
				}
			}
		}()
	}
}
