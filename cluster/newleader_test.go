package cluster_test

import (
	"testing"
	"time"
)

// If this fails, a follower of a new cluster is ready, but can't forward an acquire that waits. It needs
// the leader's name for that, and the leader's record comes later.
func TestReadyFollowerNamesLeader(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		follower, _ := w.followers(leader)
		for began := time.Now(); !w.ready(follower); time.Sleep(time.Millisecond) {
			if time.Since(began) > 5*time.Second {
				return false
			}
		}
		known, onRecord := net.node(follower).Leader()
		if known.Name != leader {
			t.Errorf("%s is ready and calls its leader %q, want %q", follower, known.Name, leader)
		}
		return !onRecord
	})
}
