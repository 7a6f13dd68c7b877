package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, the callers of a follower wait for ten seconds because one connection has died without
// a word, although the cluster is healthy.
func TestDeadConnectionIsReplaced(t *testing.T) {
	for name, dead := range map[string]struct{ streams, calls bool }{
		"calls": {calls: true}, "streams of Raft": {streams: true}, "all": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader := w.awaitLeader("")
				follower, _ := w.followers(leader)
				time.Sleep(2 * time.Second)
				if _, err := w.put(follower, "before"); err != nil {
					return false
				}
				net.Forget(leader, follower, dead.streams, dead.calls)
				began := time.Now()
				if _, err := w.put(leader, "unseen"); err != nil {
					return false
				}
				read := make(chan error)
				go func() { _, err := net.node(follower).Read(context.Background()); read <- err }()
				for _, err := w.put(follower, "after"); err != nil && time.Since(began) < 5*time.Second; _, err = w.put(follower, "after") {
					time.Sleep(50 * time.Millisecond)
				}
				if err := <-read; err != nil {
					t.Errorf("read: %v", err)
				}
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("a read and a write took %s", took)
				}
				return true
			})
		})
	}
}

// If this fails, writes through a follower become unknown whenever the leader needs a few seconds.
func TestSlowLeaderKeepsItsConnection(t *testing.T) {
	for name, slow := range map[string]func(net *simNet, leader string){
		"disk": func(net *simNet, leader string) { time.AfterFunc(2*time.Second, net.logOf(leader).Hang()) },
		"everything but Raft": func(net *simNet, leader string) {
			until := time.Now().Add(4 * time.Second)
			net.SetRule(func(m sim.Message) (time.Duration, bool) {
				if m.From == leader && !m.Raft {
					return max(time.Until(until), 0), false
				}
				return 0, false
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader := w.awaitLeader("")
				follower, _ := w.followers(leader)
				time.Sleep(2 * time.Second)
				slow(net, leader)
				began := time.Now()
				if _, err := w.put(follower, "slow"); err != nil {
					t.Errorf("after %s: %v", time.Since(began), err)
				}
				return time.Since(began) >= 2*time.Second
			})
		})
	}
}
