//go:build linux

package system

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestStuckLog stops the program that reads the leader's log, and then ends it. Each time a
// follower restarts, so that the leader has something to log. If this test fails, a broken log
// collector stops the cluster. The leader must continue, and still stop when asked to.
func TestStuckLog(t *testing.T) {
	t.Parallel()
	c := harness.StartProduction(t, harness.Steady).Cluster
	leader := c.Nodes[0]
	leader.Stop()
	log := leader.PipeLog()
	leader.Start()
	leader.AwaitReady()
	lead(t, c, leader)
	goesOn := func() {
		t.Helper()
		follower := c.Others(leader)[0]
		follower.Kill()
		follower.Start()
		c.AwaitReady()
		for _, n := range c.Nodes {
			n.Put(t, "k", n.Name, nil)
		}
		if role := leader.Role(); role != "leader" {
			t.Errorf("%s is %q, no longer the leader", leader.Name, role)
		}
	}
	log.Stop()
	goesOn()
	leader.Stop()

	log.Resume()
	leader.Start()
	leader.AwaitReady()
	lead(t, c, leader)
	log.Break()
	goesOn()
}

// lead makes a node the leader.
func lead(t *testing.T, c *harness.Cluster, n *harness.Node) {
	t.Helper()
	harness.Await(t, n.Name+" to lead", func() bool {
		if n.Role() == "leader" && n.Ready() {
			return true
		}
		_, _ = c.Leader().Try("POST", wire.RouteTransfer, nil, map[string]string{"to": n.Name})
		return false
	})
}
