package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, an idle cluster keeps its processors busy with calls that say nothing.
func TestIdleLeaderRests(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, term := w.settledLeader()
		time.Sleep(time.Second)
		var calls atomic.Int64
		defer net.Hold(func(m sim.Message) bool {
			if m.From == leader && m.Kind == sim.KindEntries {
				calls.Add(1)
			}
			return false
		})()
		time.Sleep(5 * time.Second)
		if each := calls.Load() / 2; each < 4 || each > 10 {
			t.Errorf("each follower gets %d empty calls in 5 s, want 4 to 10", each)
		}
		if _, now := w.raftLeader(); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		return true
	})
}

// If this fails, the first thing that happens in an idle cluster waits for the end of the leader's rest.
func TestRestEndsAtOnce(t *testing.T) {
	rtt := cluster.DefaultConfig().RTT
	for name, test := range map[string]struct {
		limit time.Duration
		act   func(w *simWorld, net *simNet, leader, follower string) error
	}{
		"write": {2 * rtt, func(w *simWorld, _ *simNet, leader, _ string) error { return w.writeTo(leader)() }},
		"change of members": {8 * rtt, func(_ *simWorld, net *simNet, leader, follower string) error {
			return net.node(leader).Remove(context.Background(), follower, operator)
		}},
		"transfer": {10 * rtt, func(_ *simWorld, net *simNet, leader, follower string) error {
			return net.node(leader).Transfer(context.Background(), follower)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader, _ := w.settledLeader()
				follower, _ := w.followers(leader)
				if err := w.writeTo(leader)(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(6 * rtt) // the rests have just begun
				began := time.Now()
				err := test.act(w, net, leader, follower)
				if took := time.Since(began); err != nil || took > test.limit {
					t.Errorf("it took %s, want at most %s: %v", took, test.limit, err)
				}
				return true
			})
		})
	}
}

// If this fails, an idle cluster elects another leader as soon as the connection for heartbeats stalls.
func TestRestingLeaderOutlastsStalledHeartbeats(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		_, term := w.settledLeader()
		defer net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindHeartbeat })()
		time.Sleep(5 * time.Second)
		if _, now := w.raftLeader(); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		return true
	})
}
