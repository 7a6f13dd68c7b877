package bubble_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/sim"
)

const stopWait = time.Minute

// startWaiting starts nodes with --stop-wait. It returns them with the leader first.
func startWaiting(t *testing.T, size int) (*bubble.Cluster, []*bubble.Node) {
	c := bubble.Start(t, size, func(o *server.Options) { o.StopWait = stopWait })
	leader := c.Leader()
	return c, append([]*bubble.Node{leader}, c.Others(leader)...)
}

// terminate sends SIGTERM to the nodes, with a gap after each. The channel gets those that have exited.
func terminate(t *testing.T, gap time.Duration, nodes ...*bubble.Node) chan *bubble.Node {
	exited := make(chan *bubble.Node, len(nodes))
	for _, n := range nodes {
		done := make(chan struct{})
		t.Cleanup(func() { <-done })
		go func() {
			defer close(done)
			n.Stop()
			exited <- n
		}()
		time.Sleep(gap)
	}
	return exited
}

// writeFor fails the test at the first write that fails. It never retries.
func writeFor(t *testing.T, n *bubble.Node, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if a, err := n.Unchecked().Try("PUT", harness.KV("k"), nil, "v"); err != nil || a.Status > http.StatusCreated {
			t.Fatalf("write at %s: %s, %v", n.Name, a, err)
		}
	}
}

func checkExits(t *testing.T, exited chan *bubble.Node, want int) {
	t.Helper()
	if len(exited) != want {
		t.Fatalf("%d nodes have exited, want %d", len(exited), want)
	}
}

// If this fails, a restart ends the majority while another node is down, has not caught up or can't be reached.
func TestStopWaitsForMissingVoter(t *testing.T) {
	for i := range 2 { // the leader, and a follower
		synctest.Test(t, func(t *testing.T) {
			c, nodes := startWaiting(t, 3)
			stopping, staying, missing := nodes[i], nodes[1-i], nodes[2]
			missing.Kill()
			exited := terminate(t, 0, stopping)
			writeFor(t, stopping, 12*time.Second)

			// It is back, but the leader can't reach it yet.
			c.Net.SetRule(func(m sim.Message) (time.Duration, bool) {
				return 0, m.From == nodes[0].Name && m.To == missing.Name
			})
			missing.Start()
			writeFor(t, staying, 5*time.Second)
			checkExits(t, exited, 0)

			// Only the node that stops can reach it, as if the other one had its old address in a cache.
			c.Net.SetRule(func(m sim.Message) (time.Duration, bool) {
				return 0, m.From == staying.Name && m.To == missing.Name && !m.Answer
			})
			writeFor(t, staying, 8*time.Second)
			checkExits(t, exited, 0)

			c.Net.SetRule(nil)
			writeFor(t, staying, 15*time.Second)
			checkExits(t, exited, 1)
		})
	}
}

// If this fails, two nodes that are stopped at once both count on the other, or both wait for it.
func TestStopsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := startWaiting(t, 3)
		exited := terminate(t, 0, nodes[0], nodes[1])
		writeFor(t, nodes[2], 10*time.Second)
		checkExits(t, exited, 1)
		(<-exited).Start()
		writeFor(t, nodes[2], 10*time.Second)
		checkExits(t, exited, 1)
	})
}

// If this fails, a node waits although that helps nobody, or beyond its limit.
func TestStopWaitEnds(t *testing.T) {
	for name, row := range map[string]struct {
		size, down, stopped int
		gap, within         time.Duration
	}{
		"all are up":             {size: 3, stopped: 1, within: time.Second},
		"the only node":          {size: 1, stopped: 1, within: time.Second},
		"one of five is down":    {size: 5, down: 1, stopped: 1, within: 3 * time.Second},
		"the majority is lost":   {size: 3, down: 2, stopped: 1, within: 15 * time.Second},
		"all stop at once":       {size: 3, stopped: 3, within: 15 * time.Second},
		"all stop in turn":       {size: 3, stopped: 3, gap: time.Second, within: 15 * time.Second},
		"the other never starts": {size: 3, down: 1, stopped: 1, within: stopWait + 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := startWaiting(t, row.size)
				for _, n := range nodes[row.size-row.down:] {
					n.Kill()
				}
				exited := terminate(t, row.gap, nodes[:row.stopped]...)
				time.Sleep(row.within)
				checkExits(t, exited, row.stopped)
			})
		})
	}
}
