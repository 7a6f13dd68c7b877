package bubble_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, callers that never retry get errors from nodes that stay up, whenever an operator restarts the
// leader or moves leadership.
func TestPlannedLeaderChangeFailsNoCall(t *testing.T) {
	for _, size := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			admin := wire.NewSecret()
			c := bubble.Start(t, size, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
			for round := range 2 {
				leader := c.Leader()
				callDuring(t, c.Others(leader), admin, fmt.Sprint("stop", round), leader.Stop)
				leader.Start()
				leader.AwaitReady()
				callDuring(t, c.Nodes, admin, fmt.Sprint("transfer", round), func() {
					if a := c.Leader().Send(t, "POST", wire.RouteTransfer, bearer(admin), wire.Transfer{}); a.Status != 200 {
						t.Error(a)
					}
				})
			}
		})
	}
}

// callDuring writes, reads and takes free locks at each node, from before a change until after it.
func callDuring(t *testing.T, nodes []*bubble.Node, secret wire.Secret, name string, change func()) {
	calling, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for _, n := range nodes {
		repeat := func(status int, method, route string, body any) {
			for i := 0; calling.Err() == nil; i++ {
				path := fmt.Sprintf("%s%s-%s-%s-%d", route, method, name, n.Name, i)
				if a, err := n.Unchecked().Try(method, path, bearer(secret), body); err != nil || a.Status != status {
					t.Errorf("%s: %s, %v", path, a, err)
				}
			}
		}
		callers.Go(func() { repeat(201, "PUT", "/v1/kv/", "v") }) // a write that is applied twice gets 200
		callers.Go(func() { repeat(404, "GET", "/v1/kv/", nil) })
		callers.Go(func() { repeat(201, "POST", "/v1/acquire/", wire.Acquire{Holder: "h", TTLMs: 60_000, WaitMs: 1_000}) })
	}
	time.Sleep(100 * time.Millisecond)
	change()
	time.Sleep(100 * time.Millisecond)
}

// If this fails, a node that has lost its majority keeps its callers waiting.
func TestLoneNodeStopsHolding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		lone := c.Others(c.Leader())[0]
		for _, n := range c.Others(lone) {
			n.Kill()
		}
		time.Sleep(100 * time.Millisecond)
		for _, limit := range []time.Duration{2200 * time.Millisecond, 50 * time.Millisecond} {
			began := time.Now()
			a, err := lone.Try("PUT", harness.KV("k"), nil, "v")
			if took := time.Since(began); err != nil || a.Problem().Code != wire.CodeNoLeader || took > limit {
				t.Errorf("after %s: %s, %v, want no_leader within %s", took, a, err, limit)
			}
		}
		if got := lone.Metrics(t)[`leader_waits_total{result="expired"}`]; got == 0 {
			t.Error("the metric shows no expired request")
		}
	})
}
