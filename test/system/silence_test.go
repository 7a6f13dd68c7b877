//go:build linux

package system

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/harness"
)

// TestNothingStopsTheCluster runs five nodes with many faults at once. Nobody reads their logs,
// each port has 80 idle connections, and the network drops everything to and from one host. The
// cluster must still accept writes. If the leader's host goes silent, too, another node must lead
// within two seconds, and callers of healthy nodes must then get their answers.
func TestNothingStopsTheCluster(t *testing.T) {
	c := harness.StartApart(t, 5)
	for _, n := range c.Nodes {
		n.Stop()
		log := n.PipeLog()
		n.Start()
		n.AwaitReady()
		log.Stop()
		t.Cleanup(log.Resume) // a failed test shows the end of each log
		idle(t, strings.TrimPrefix(n.URL, "http://"), 80)
		idle(t, n.Flag("--raft"), 80)
		n.Peers.Delay(time.Millisecond) // as between the zones of a region
	}
	var pauses []time.Duration
	for range 3 {
		leader := settled(t, c)
		others := c.Others(leader)
		silent, healthy := others[0], others[1:]
		c.Silence(silent)
		for _, n := range append(healthy, leader) {
			if a := n.Put(t, "k", "without a follower", nil); a.Outcome() != wire.Applied {
				t.Errorf("a write through %s while %s is silent: %s", n.Name, silent.Name, a)
			}
		}
		c.Silence(leader)
		pauses = append(pauses, loseLeader(t, leader, healthy))
		c.Heal()
	}
	// Sometimes two nodes ask for votes at the same moment, and a second election is necessary.
	if slices.Sort(pauses); pauses[1] > 2*time.Second {
		t.Errorf("after its leader went silent, the cluster took no writes for %s", pauses)
	}
}

// settled waits until every node can forward requests to the leader, and returns the leader.
func settled(t *testing.T, c *harness.Cluster) *harness.Node {
	t.Helper()
	var leader *harness.Node
	harness.Await(t, "every node to know the leader", func() bool {
		leader = c.Leader()
		return !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool {
			return n.Get(t, "k").Header.Get("Fencekv-Leader") != leader.Proxy.URL
		})
	})
	return leader
}

// loseLeader checks that the healthy nodes replace a leader that has just gone silent. It returns
// how long the cluster accepted no writes.
func loseLeader(t *testing.T, leader *harness.Node, healthy []*harness.Node) time.Duration {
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
			ask("POST", "/v1/acquire/k", wire.Acquire{Holder: n.Name, TTLMs: 1_000, WaitMs: 60_000},
				func(a harness.Answer) bool { return a.Outcome() == wire.Unknown || a.Outcome() == wire.NotApplied })
		})
	}
	waiting.Wait()
	took := time.Duration(written.Load())
	t.Logf("%s went silent; the next write was applied after %s", leader.Name, took.Round(time.Millisecond))
	return took
}

// TestWaiterOutlivesSilentLeader lets the leader's host vanish while two workers wait for a lock,
// one over plain HTTP and one over a link. If this fails, they notice too late, and a worker that came
// later gets the lock first.
func TestWaiterOutlivesSilentLeader(t *testing.T) {
	c := harness.StartApart(t, 3)
	leader := settled(t, c)
	held := harness.Decode[wire.Granted](t, leader.Acquire(t, "k", nil, wire.Acquire{Holder: "holder", TTLMs: 600_000}))
	waiters := func(n *harness.Node, count int64) {
		t.Helper()
		harness.Await(t, fmt.Sprintf("%d waiters", count), func() bool { return n.Status(t).Counts.Waiters == count })
	}
	endpoints := []string{leader.Proxy.URL}
	for _, n := range c.Others(leader) {
		endpoints = append(endpoints, n.Proxy.URL)
	}
	tries := make(chan struct{}, 100)
	transport, err := client.NewTransport(client.TLSFiles{})
	if err != nil {
		t.Fatal(err)
	}
	store, err := client.New(client.Config{Endpoints: endpoints, Transport: counted{transport, tries}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	early, linked, late := make(chan uint64, 1), make(chan uint64, 1), make(chan uint64, 1)
	wait := func(store *client.Client, token chan<- uint64) {
		defer close(token)
		lease, err := store.Lock(t.Context(), "k", client.LockOptions{Wait: 10 * time.Minute})
		if err != nil {
			t.Error(err)
			return
		}
		token <- lease.Token()
		_ = lease.Release(t.Context())
	}
	go wait(store, early)
	<-tries
	waiters(leader, 1)
	go wait(dialWith(t, client.Config{Endpoints: endpoints}), linked)
	waiters(leader, 2)
	links := func(nodes ...*harness.Node) float64 { return metricSums(t, nodes...)["links"] }
	if links(leader) != 1 {
		t.Fatal("the second worker has no link to the leader")
	}

	c.Silence(leader)
	leader.Proxy.Vanish(t)
	next := newLeader(t, c, leader)
	go func() {
		defer close(late)
		a, err := next.Try("POST", wire.RouteAcquire+"k", nil, wire.Acquire{Holder: "late", TTLMs: 1_000, WaitMs: 60_000})
		if err != nil || a.Status != http.StatusCreated {
			t.Errorf("the later worker: %s, %v", a, err)
			return
		}
		late <- harness.Decode[wire.Granted](t, a).Token
	}()
	waiters(next, 3)
	<-tries // the first worker has noticed
	harness.Await(t, "the second worker to notice", func() bool { return links(c.Others(leader)...) > 0 })
	waiters(next, 3)
	if a, err := next.Try("POST", wire.RouteRelease+"k", nil, wire.Release{LeaseID: held.LeaseID}); err != nil || a.Outcome() != wire.Applied {
		t.Fatalf("release: %s, %v", a, err)
	}
	if first, second, third := <-early, <-linked, <-late; first > second || second > third {
		t.Errorf("in the order in which they came, the workers got the tokens %d, %d and %d", first, second, third)
	}
}

// counted sends a value for each request for a lock.
type counted struct {
	http.RoundTripper
	acquires chan<- struct{}
}

func (c counted) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
		c.acquires <- struct{}{}
	}
	return c.RoundTripper.RoundTrip(r)
}

// TestReadsBesideSilentFollower reads from a leader while one follower is silent. The leader asks all
// others before it answers a read. If this fails, its questions to the silent one fill its memory.
func TestReadsBesideSilentFollower(t *testing.T) {
	const reads, bound = 10_000, 300
	c := harness.StartApart(t, 3)
	leader := c.Leader()
	leader.Put(t, "k", "v", nil)
	silent := c.Others(leader)[0]
	c.Silence(silent)
	silent.Peers.Reset() // the leader has to connect again
	var reading sync.WaitGroup
	for range 16 {
		reading.Go(func() {
			for range reads / 16 {
				leader.Get(t, "k")
			}
		})
	}
	reading.Wait()
	if n := goroutines(t, leader); n > bound {
		t.Errorf("after %d reads the leader runs %d goroutines", reads, n)
	}
}

func goroutines(t *testing.T, n *harness.Node) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(n.Send(t, "GET", wire.RouteMetrics, nil, nil).Body), "\ngo_goroutines ")
	number, _, _ := strings.Cut(rest, "\n")
	count, err := strconv.Atoi(number)
	if err != nil {
		t.Fatal(err)
	}
	return count
}

// TestLeaderOutOfReach: a client can't reach the address of the leader that the followers name in
// their answers. Only its first write may be slow, not all of them.
func TestLeaderOutOfReach(t *testing.T) {
	c := harness.StartApart(t, 3)
	leader := settled(t, c)
	leader.Proxy.Hold(harness.Requests)
	var writing sync.WaitGroup
	for i, store := range dialBoth(t, c, client.Config{Endpoints: []string{c.Others(leader)[0].URL}}) {
		writing.Go(func() {
			slow := 0
			for range 6 {
				began := time.Now()
				if _, err := store.Put(t.Context(), "k", nil); err != nil {
					t.Errorf("client %d: %v", i, err)
				}
				if time.Since(began) > 2*time.Second {
					slow++
				}
			}
			if slow > 1 {
				t.Errorf("client %d: %d of 6 writes were slow", i, slow)
			}
		})
	}
	writing.Wait()
	// Nodes forward requests over another port, which they can reach.
	began := time.Now()
	a := c.Others(leader)[0].Acquire(t, "lock", nil, wire.Acquire{Holder: "worker", TTLMs: 10_000, WaitMs: 60_000})
	if took := time.Since(began); a.Status != http.StatusCreated || took > 2*time.Second {
		t.Errorf("a lock through another node after %s: %s", took, a)
	}
}

// idle keeps idle connections to address open. If one is closed, it opens another, at most once a
// second. They don't come from the address of the nodes.
func idle(t *testing.T, address string, connections int) {
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 67)}} // no test listens there, where these would take its port
	ctx, stop := context.WithCancel(t.Context())
	var open sync.WaitGroup
	for range connections {
		open.Go(func() {
			for next := time.After(0); ctx.Err() == nil; {
				<-next
				next = time.After(time.Second)
				conn, err := from.DialContext(ctx, "tcp", address)
				if err != nil {
					continue
				}
				context.AfterFunc(ctx, func() { conn.Close() })
				io.Copy(io.Discard, conn)
				conn.Close()
			}
		})
	}
	t.Cleanup(func() {
		stop()
		open.Wait()
	})
}
