package bubble_test

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// TestLeaderOutOfReach: a client can't reach the address of the leader that the followers name in
// their answers. No write may wait for it.
func TestLeaderOutOfReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		leader := c.Leader()
		both := dialBoth(t, c, client.Config{Endpoints: []string{c.Others(leader)[0].URL}})
		c.Net.SetLink(bubble.Clients, leader.Name, sim.Link{Lost: true})
		var writing sync.WaitGroup
		for i, store := range both {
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
				if slow > 0 {
					t.Errorf("client %d: %d of 6 writes were slow", i, slow)
				}
			})
		}
		writing.Wait()
		// Nodes forward requests to the leader, which they can reach.
		began := time.Now()
		a := c.Others(leader)[0].Acquire(t, "lock", nil, wire.Acquire{Holder: "worker", TTLMs: 10_000, WaitMs: 60_000})
		if took := time.Since(began); a.Status != http.StatusCreated || took > 2*time.Second {
			t.Errorf("a lock through another node after %s: %s", took, a)
		}
	})
}

// dialBoth returns a client that uses plain HTTP, and one that uses links. It checks that they do,
// so no other client may have a link to the cluster yet.
func dialBoth(t *testing.T, c *bubble.Cluster, cfg client.Config) (both []*client.Client) {
	t.Helper()
	for _, cfg.PlainHTTP = range []bool{true, false} {
		one := c.Connect(cfg)
		// The answer to this call doesn't send the client to the leader.
		if _, err := one.Do(t.Context(), client.Call{Method: "GET", Path: "/v1/status"}); err != nil {
			t.Fatal(err)
		}
		links := 0.0
		for _, n := range c.Nodes {
			links += n.Metrics(t)["links"]
		}
		if (links == 0) != cfg.PlainHTTP {
			t.Fatalf("the nodes have %g links after a call with PlainHTTP %t", links, cfg.PlainHTTP)
		}
		both = append(both, one)
	}
	return both
}
