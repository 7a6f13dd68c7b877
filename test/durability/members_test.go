//go:build linux

package durability

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestRollingRestart restarts all nodes under load, one after the other. If this test fails, a
// normal restart loses writes, or some take effect twice.
func TestRollingRestart(t *testing.T) {
	count := report.drill(t, "rolling restart under load")
	t.Parallel()
	c, book := harness.StartProtected(t, 3), &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("rolling-", round))
		for _, n := range c.Nodes {
			n.Stop()
			l.progress(t, 3)
			n.Start()
			n.AwaitReady()
			l.progress(t, 3)
		}
		l.end(t, c, book, count)
	}
}

// TestGrowAndShrink adds two nodes under load, and removes two old ones, one of them the leader. No
// write may be lost. Each removed node must stop and say why.
func TestGrowAndShrink(t *testing.T) {
	count := report.drill(t, "3 to 5 to 3 nodes under load")
	t.Parallel()
	c, book := harness.StartProtected(t, 3), &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("grow-", round))
		for k := range 2 {
			n := c.Add(fmt.Sprintf("m%d", 2*round+k), c.Nodes[k])
			c.Leader().AwaitVoter(t, n.Name)
			n.AwaitReady()
			l.use(c)
			l.progress(t, 3)
		}
		leader := c.Leader()
		for _, out := range []*harness.Node{c.Others(leader)[0], leader} {
			c.Others(out)[1].Remove(t, out.Name)
			refusal(t, out, "node stops: reason=removed")
			c.Drop(out)
			l.use(c)
			l.progress(t, 3)
		}
		l.end(t, c, book, count)
		for _, m := range c.Leader().Members(t) {
			if !m.Voter || !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool { return n.Name == m.Name }) {
				t.Errorf("after it all there is a member %+v", m)
			}
		}
	}
}

// TestReplaceNode replaces a node that has lost its data with an empty one of the same name, under
// load. No write may be lost. The new node must have a vote, so that the cluster continues when
// another node is down.
func TestReplaceNode(t *testing.T) {
	count := report.drill(t, "a lost node replaced under load")
	t.Parallel()
	c, book := harness.StartProtected(t, 3), &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("replace-", round))
		lost := c.Nodes[round%3]
		lost.Kill()
		lost.Wipe()
		other := c.Others(lost)[0]
		lost.SetJoin(other)
		lost.Start() // too early, because the old one is still a member
		refusal(t, lost, "remove it first")
		other.Remove(t, lost.Name)
		lost.Start()
		other.AwaitVoter(t, lost.Name)
		lost.AwaitReady()
		down := c.Others(lost)[round%2]
		down.Kill()
		l.progress(t, 3)
		down.Start()
		c.AwaitReady()
		l.end(t, c, book, count)
	}
}

// TestMovedNode moves each node to another address under load. The other nodes and the clients must
// find it there, and no write may be lost.
func TestMovedNode(t *testing.T) {
	count := report.drill(t, "nodes that change their addresses")
	t.Parallel()
	c, book := harness.StartProtected(t, 3), &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("moved-", round))
		for _, n := range c.Nodes {
			n.Stop()
			n.Move([]string{"localhost", "127.0.0.1"}[round%2])
			l.use(c)
			l.progress(t, 3)
			n.Start()
			n.AwaitReady()
			harness.Await(t, n.Name+" to be found where it is", func() bool {
				return slices.ContainsFunc(c.Leader().Members(t), func(m wire.Member) bool {
					return m.Name == n.Name && m.RaftAddress == n.Flag("--raft") && m.HTTPAddress == n.URL
				})
			})
		}
		for _, n := range c.Nodes { // each can lead at its new address
			transfer(t, c, n)
			l.progress(t, 3)
		}
		l.end(t, c, book, count)
	}
}

// TestTransfer transfers leadership to one node after the other under load.
func TestTransfer(t *testing.T) {
	count := report.drill(t, "leadership handed round under load")
	t.Parallel()
	c, book := harness.StartProtected(t, 3), &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("transfer-", round))
		for range 2 {
			for _, n := range c.Nodes {
				transfer(t, c, n)
				l.progress(t, 3)
			}
		}
		l.end(t, c, book, count)
	}
}

func transfer(t *testing.T, c *harness.Cluster, to *harness.Node) {
	t.Helper()
	harness.Await(t, to.Name+" to lead", func() bool {
		if c.Leader() == to {
			return true
		}
		if _, err := c.Nodes[0].Try("POST", wire.RouteTransfer, nil, wire.Transfer{To: to.Name}); err != nil {
			t.Fatal(err)
		}
		return false
	})
}

// TestRemovedWhileDown starts a node that was removed while it was down. It must stop and say why,
// and must not disturb the others.
func TestRemovedWhileDown(t *testing.T) {
	count := report.drill(t, "a node removed while it was down")
	t.Parallel()
	for range *rounds {
		count.rounds++
		c, book := harness.StartProtected(t, 3), &ledger{}
		out := c.Nodes[2]
		l := startLoad(t, c, "down")
		out.Stop()
		c.Nodes[0].Remove(t, out.Name)
		l.progress(t, 3)
		out.Start()
		refusal(t, out, "node stops: reason=removed")
		c.Drop(out)
		l.end(t, c, book, count)
	}
}

// If this fails, a member that was down while a node joined never follows that node as its leader.
// The cluster then survives one failure less than its operator thinks.
func TestLeaderJoinedWhileDown(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3)
	old := c.Leader()
	away := c.Others(old)[1] // not the first node, which transfer asks
	away.Kill()
	joined := c.Add("n4", old)
	old.AwaitVoter(t, joined.Name)
	joined.AwaitReady()
	// The fifth node keeps the majority without the old leader, which might still send its log.
	old.AwaitVoter(t, c.Add("n5", old).Name)
	transfer(t, c, joined)
	old.Kill()
	away.Start()
	away.AwaitReady()
}
