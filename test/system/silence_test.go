//go:build linux

package system

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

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
