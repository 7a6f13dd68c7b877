//go:build linux

package durability

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestRestore makes a backup at token 10, continues to token 40, and restores the backup in three
// ways: into the running cluster, into a new one after everything was destroyed, and into another
// new one that has already issued tokens. If this test fails, an old token is valid again after a
// restore. New tokens must be higher than all others, and all data of the backup must be there.
func TestRestore(t *testing.T) {
	running := report.drill(t, "restore into the running cluster")
	fresh := report.drill(t, "restore into a fresh cluster")
	again := report.drill(t, "restore into another from the same file")
	t.Parallel()
	for round := range *rounds {
		l := &ledger{}
		c := harness.StartProtected(t, 3)
		i := l.take(t, c.Leader(), 10, 0)
		l.lost = l.takeLocks(t, c.Leader(), 30, "lost")

		i.restore(t, c.Nodes[round%3], "running")
		check(t, c, l, i, running)
		l.takeLocks(t, c.Nodes[0], 3, "running")
		destroy(c)

		c = harness.StartProtected(t, 3)
		i.restore(t, c.Nodes[round%3], "fresh")
		check(t, c, l, i, fresh)
		l.takeLocks(t, c.Nodes[1], 3, "fresh")
		destroy(c)

		c = harness.StartProtected(t, 3)
		l.takeLocks(t, c.Nodes[2], 0, "")
		i.restore(t, c.Nodes[round%3], "again")
		check(t, c, l, i, again)
		l.takeLocks(t, c.Nodes[2], 3, "again")
		destroy(c)
	}
}

func check(t *testing.T, c *harness.Cluster, l *ledger, i *image, count *row) {
	t.Helper()
	count.rounds++
	for _, n := range c.Nodes {
		i.checkRestored(t, n, count)
	}
	l.checkRefused(t, c.Nodes[count.rounds%3], count)
}

func destroy(c *harness.Cluster) {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// TestRestoreThroughCrashes restores a backup while a follower is down, and kills the leader at a
// random moment. All nodes must end up with the same state, either the old or the new one. If the
// client got the answer that the restore took effect, it must be the new one.
func TestRestoreThroughCrashes(t *testing.T) {
	count := report.drill(t, "restore, follower down, leader killed")
	t.Parallel()
	c := harness.StartProtected(t, 3)
	l := &ledger{}
	i := l.take(t, c.Leader(), 10, 40)
	for round := range *rounds {
		count.rounds++
		l.lost = append(l.lost[:0], l.takeLocks(t, c.Leader(), 5, fmt.Sprint("lost-", round))...)
		before := c.Leader().Status(t)
		leader := c.Leader()
		down, asked := c.Others(leader)[0], c.Others(leader)[1]
		if round%2 == 1 {
			asked = leader // the upload to the leader is lost with it
		}
		down.Kill()
		id := fmt.Sprint("crash-", round)
		answers := make(chan wire.Restored, 1)
		sent := time.Now()
		go func() {
			defer close(answers)
			a, err := asked.Try("POST", "/v1/restore", harness.Header{"Idempotency-Key": id}, i.file)
			if err == nil && a.Status == http.StatusOK {
				answers <- harness.Decode[wire.Restored](t, a)
			}
		}()
		moment := time.Duration(rand.Int64N(int64(700 * time.Millisecond)))
		harness.Await(t, "the moment to kill the leader", func() bool { return time.Since(sent) > moment })
		leader.Kill()
		down.Start()
		leader.Start()
		c.AwaitReady()
		answer, applied := <-answers
		after := awaitEqual(t, c)
		switch {
		case applied && after.Epoch < answer.Epoch:
			t.Errorf("round %d: the answer has epoch %d, the nodes have %d", round, answer.Epoch, after.Epoch)
		case after.Epoch < before.Epoch, after.Revision < before.Revision, after.Token < before.Token, after.Floor < before.Floor:
			t.Errorf("round %d: a number fell: %+v, then %+v", round, before, after)
		}
		t.Logf("round %d: leader killed after %s; answered 200: %v; the nodes have the new state: %v", round, moment, applied, after.Epoch > before.Epoch)
		if after.Epoch > before.Epoch {
			i.checkRestored(t, c.Nodes[round%3], count)
		} else {
			for _, w := range l.lost {
				count.writes++
				if e := c.Nodes[round%3].Entry(t, w.Key); e.Revision < w.Revision {
					t.Errorf("round %d: the restore did not happen, and the write of revision %d is gone", round, w.Revision)
				}
			}
		}
		// The repeated request either takes effect now, or reports that it already has.
		settled := i.restore(t, c.Nodes[round%3], id)
		if settled.Replayed != (after.Epoch > before.Epoch) {
			t.Errorf("round %d: the nodes have epoch %d, before %d; sent again, the restore says %+v", round, after.Epoch, before.Epoch, settled)
		}
		i.checkRestored(t, c.Nodes[(round+1)%3], count)
		l.checkRefused(t, c.Nodes[(round+2)%3], count)
		l.takeLocks(t, c.Leader(), 2, fmt.Sprint("after-", round))
	}
}

// awaitEqual waits until all nodes have applied the same entries, and checks that their states are equal.
func awaitEqual(t *testing.T, c *harness.Cluster) wire.Status {
	t.Helper()
	var all [3]wire.Status
	harness.Await(t, "the nodes to be as far as each other", func() bool {
		for k, n := range c.Nodes {
			all[k] = n.Status(t)
		}
		return all[0].AppliedIndex == all[1].AppliedIndex && all[1].AppliedIndex == all[2].AppliedIndex
	})
	for _, s := range all[1:] {
		if s.Epoch != all[0].Epoch || s.Revision != all[0].Revision || s.Floor != all[0].Floor || s.Counts != all[0].Counts {
			t.Errorf("nodes differ: %+v and %+v", all[0], s)
		}
	}
	return all[0]
}
