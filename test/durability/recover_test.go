//go:build linux

package durability

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestRecover loses two of three nodes for good, under load, and recovers the third.
//
//   - If it was the leader, every acknowledged write must be there.
//   - If it was a follower, every write that it had received must be there.
//
// In both cases all old tokens must be refused, and new tokens must be higher. New nodes can join,
// but an old one can't return.
func TestRecover(t *testing.T) {
	led := report.drill(t, "quorum lost, the leader recovered")
	followed := report.drill(t, "quorum lost, a follower recovered")
	t.Parallel()
	for range *rounds {
		recoverOne(t, led, func(c *harness.Cluster) *harness.Node { return c.Leader() })
		recoverOne(t, followed, func(c *harness.Cluster) *harness.Node { return c.Others(c.Leader())[0] })
	}
}

func recoverOne(t *testing.T, count *row, choose func(*harness.Cluster) *harness.Node) {
	t.Helper()
	count.rounds++
	c, book := harness.StartProtected(t, 3), &ledger{}
	book.takeLocks(t, c.Leader(), 10, "before")
	l := startLoad(t, c, "load")
	l.progress(t, 50)
	left := choose(c)
	before := left.Status(t)
	lost := c.Others(left)
	for _, n := range lost {
		n.Kill()
	}
	old := left.Status(t)
	all := before.Role == "leader" && old.Term == before.Term // it led until the end, so it has every acknowledged write
	l.stop()
	inUse(t, left)
	left.Kill()
	recovered(t, left, old.ClusterID)
	lost[0].Start() // the lost node comes back with its old data
	lost[1].Wipe()
	left.Start()
	left.AwaitReady()
	if s := left.Status(t); s.ClusterID == old.ClusterID || s.Epoch <= old.Epoch {
		t.Errorf("recovered to %+v of %+v", s, old)
	}
	checkKept(t, l, left, all, count)
	for _, w := range l.workers {
		book.tokens = append(book.tokens, w.token)
	}
	book.checkRefused(t, left, count)

	lost[1].SetJoin(left)
	lost[1].Start()
	third := c.Add("n4", left)
	for _, n := range []*harness.Node{lost[1], third} {
		left.AwaitVoter(t, n.Name)
		n.AwaitReady()
	}
	// It finds no leader, so it can't check credentials and shows its status to nobody.
	hello := harness.Decode[cluster.Hello](t, lost[0].Send(t, "GET", wire.RoutePeer+"?server="+old.ServerID, nil, nil))
	if lost[0].Ready() || hello.ClusterID != old.ClusterID || lost[0].Role() == "leader" {
		t.Errorf("the old node came back and is %+v", hello)
	}
	c.Drop(lost[0])
	after := startLoad(t, c, "after")
	after.progress(t, 10)
	for _, n := range c.Nodes {
		checkKept(t, l, n, all, count)
		book.checkRefused(t, n, count)
	}
	after.end(t, c, book, count)
	destroy(c)
}

// inUse tries to recover a running node, which must be refused.
func inUse(t *testing.T, n *harness.Node) {
	t.Helper()
	said, err := harness.Command("recover", "--name", n.Name, "--data", n.Data(), "--yes")
	if err == nil || !strings.Contains(said, "data directory in use") {
		t.Errorf("recover beside a node that runs: %v, %s", err, said)
	}
}

// recovered runs recover without --yes first, and then with it.
func recovered(t *testing.T, n *harness.Node, cluster string) {
	t.Helper()
	for _, sure := range [][]string{nil, {"--yes"}} {
		said, err := harness.Command(append([]string{"recover", "--name", n.Name, "--data", n.Data()}, sure...)...)
		if err != nil || !strings.Contains(said, "image         cluster "+cluster) {
			t.Fatalf("recover: %v\n%s", err, said)
		}
		if planned := strings.Contains(said, "nothing: this is what --yes would do"); planned != (sure == nil) {
			t.Errorf("recover %s says\n%s", sure, said)
		}
	}
}

// checkKept checks the writes of the load at n. If all is true, every acknowledged write must be there.
// Otherwise only those up to the revision that the recovered node had.
func checkKept(t *testing.T, l *load, n *harness.Node, all bool, count *row) {
	t.Helper()
	if all {
		l.checkWrites(t, n, count)
		return
	}
	for _, w := range l.workers {
		e := n.Entry(t, w.key)
		count.writes += int(min(e.Version, w.acked.Load()))
		if value := string(n.Get(t, w.key).Body); value != fmt.Sprint(e.Version) || e.Version > w.sent.Load() {
			t.Errorf("%s is %q at version %d of %d", w.key, value, e.Version, w.sent.Load())
		}
		if w.acked.Load() <= e.Version {
			continue
		}
		t.Logf("%s: the node had %d of %d acknowledged writes", w.key, e.Version, w.acked.Load())
		count.writes++
		a := n.Put(t, w.key, "late", harness.Header{"If-Match": wire.FormatETag(w.revision.Load())})
		if code := a.Problem().Code; code != wire.CodeStaleOwner && code != wire.CodeRevisionMismatch && code != wire.CodeTokenRequired {
			t.Errorf("%s, based on the lost revision %d: %s", w.key, w.revision.Load(), a)
		}
	}
}
