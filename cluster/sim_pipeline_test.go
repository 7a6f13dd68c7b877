package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// ahead returns how many nodes have more entries on disk than the leader.
func (net *simNet) ahead(leader string) (count int) {
	own, _ := net.logOf(leader).LastIndex()
	for _, name := range net.names {
		if last, _ := net.logOf(name).LastIndex(); last > own {
			count++
		}
	}
	return count
}

// If this fails, a write waits for two syncs in a row, or counts a disk that doesn't have it.
func TestFollowersStoreWhileLeaderDoes(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, _ := w.settledLeader()
		thaw := net.logOf(leader).Hang()
		done := make(chan error, 1)
		go func() {
			_, err := w.put(leader, "w")
			done <- err
		}()
		time.Sleep(200 * time.Millisecond)
		if got := net.ahead(leader); got != 2 {
			t.Errorf("%d followers have the entry that the leader is writing, want 2", got)
		}
		if len(done) > 0 {
			t.Error("the write has ended before the leader's disk had it")
		}
		// Raft makes calls without entries meanwhile, and would wait for one that is cut off. This ends them together.
		respond := net.Hold(func(m sim.Message) bool { return m.To == leader && m.Kind == sim.KindEntries })
		time.Sleep(100 * time.Millisecond)
		respond()
		time.Sleep(cluster.DefaultConfig().RTT) // the responses have arrived, and the next calls are due after two
		// No entry gets through any more, so only the earlier responses can commit it.
		net.Isolate(leader)
		thaw()
		if err := <-done; err != nil {
			t.Errorf("write: %v", err)
		}
		return true
	})
}

// If this fails, a write that only the followers have is reported as not applied, or is applied twice.
func TestLeaderLosesWhatFollowersHave(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old, _ := w.settledLeader()
		net.logOf(old).FailNext(new(raft.LogCommand))
		_, err := w.put(old, "w")
		if failed, ok := errors.AsType[*cluster.Error](err); !ok || !failed.Unknown {
			t.Errorf("a write that the leader could not store: %v, want an unknown outcome", err)
		}
		if net.ahead(old) != 2 {
			return false
		}
		d, err := w.put(w.awaitLeader(old), "w")
		if err != nil || d.Outcome != fsm.OutcomeReplayed || d.Version != 1 {
			t.Errorf("its retry: %v of version %d, %v; want a replay of version 1", d.Outcome, d.Version, err)
		}
		time.Sleep(time.Second)
		if state, _ := net.node(old).Stale(); state.Revision() != d.Revision {
			t.Errorf("the former leader is at revision %d, want %d", state.Revision(), d.Revision)
		}
		return true
	})
}

// If this fails, one of two voters has given up its vote, and the other one still needs it.
func TestLeaderLosesRemovalOfOtherVoter(t *testing.T) {
	runStoryOf(t, []string{"n1", "n2"}, func(w *simWorld, net *simNet) bool {
		leader, _ := w.settledLeader()
		other := map[string]string{"n1": "n2", "n2": "n1"}[leader]
		net.logOf(leader).FailNext(new(raft.LogConfiguration))
		if err := net.node(leader).Remove(context.Background(), other, operator); err == nil {
			t.Fatal("the removal was stored")
		}
		if net.node(leader).Err() == nil {
			t.Error("the leader runs on, with members that are in no log")
		}
		w.readmit()
		if _, err := w.put(w.awaitLeader(""), "w"); err != nil {
			t.Errorf("write: %v", err)
		}
		return true
	})
}
