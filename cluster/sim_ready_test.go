package cluster_test

import (
	"context"
	"sync"
	"testing"
	"time"
)

// ready probes a node for up to two seconds.
func (w *simWorld) ready(name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return w.net.node(name).Ready(ctx) == nil
}

// If this fails, load balancers send writes to nodes that cannot commit them. While the leader's
// disk hangs, no node is ready, although all of them still answer linearizable reads.
func TestReadyMeansWritable(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		time.Sleep(3 * time.Second)
		all := func(ready bool, when string) {
			t.Helper()
			var probes sync.WaitGroup // at once, so that they end before the leader gives way
			for _, name := range net.names {
				probes.Go(func() {
					if w.ready(name) != ready {
						t.Errorf("%s, ready is %v on %s", when, !ready, name)
					}
				})
			}
			probes.Wait()
		}
		all(true, "while all is well")
		thaw := net.logOf(leader).Hang()
		time.Sleep(6 * time.Second)
		all(false, "while the leader's disk hangs")
		for _, name := range net.names {
			if _, err := net.node(name).Read(context.Background()); err != nil {
				t.Errorf("the story is about a cluster that still serves reads, but %s says: %v", name, err)
			}
		}
		thaw()
		time.Sleep(time.Second)
		all(true, "with a disk that works again")
		return true
	})
}

// If this fails, health checks of an idle cluster fill its log.
func TestProbesCostLittle(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		time.Sleep(3 * time.Second)
		const minutes = 5
		before := net.node(leader).Status().AppliedIndex
		for range minutes * 60 {
			var probes sync.WaitGroup
			for range 10 {
				for _, name := range net.names {
					probes.Go(func() {
						if !w.ready(name) {
							t.Errorf("%s is not ready", name)
						}
					})
				}
			}
			probes.Wait()
			time.Sleep(time.Second)
		}
		written := net.node(leader).Status().AppliedIndex - before
		if written < minutes || written > minutes*15 {
			t.Errorf("%d entries in %d minutes, want about one in five seconds", written, minutes)
		}
		return true
	})
}
