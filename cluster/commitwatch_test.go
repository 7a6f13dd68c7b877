package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// expectSuccessor sends one write to a leader that can't commit, and expects another leader soon.
func (w *simWorld) expectSuccessor(stuck string) {
	w.t.Helper()
	_, _ = w.net.node(stuck).Propose(context.Background(), 100*time.Millisecond, fsm.NewCommand(fsm.Request{ID: "lost"}, &fsm.Put{Key: "k"}))
	time.Sleep(4 * time.Second)
	if able := w.net.measured("fencekv_can_commit"); able != 0 {
		w.t.Errorf("%v nodes say that they can commit", able)
	}
	w.expectWrite(w.awaitLeader(stuck), "next")
	time.Sleep(time.Second)
	if able := w.net.measured("fencekv_can_commit"); able != 1 {
		w.t.Errorf("with a new leader, %v nodes say that they can commit", able)
	}
}

// If this fails, a leader whose Raft refuses all entries stops the cluster until somebody kills it. Here one
// transfer follows the other, which looks like the endless one of hashicorp/raft#696.
func TestLeaderInEndlessTransferGivesWay(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		stuck, frozen, _ := w.settledCluster()
		net.Silence(frozen)
		node := net.node(stuck)
		go func() {
			for ; node.Status().Role == "leader"; time.Sleep(time.Nanosecond) {
				node.ForceTransfer(frozen)
			}
		}()
		time.Sleep(time.Millisecond)
		w.expectSuccessor(stuck)
		return true
	})
}

// If this fails, a leader stays although it can't write its log, because its heartbeats still arrive.
func TestLeaderWithHungDiskGivesWay(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		stuck, _, _ := w.settledCluster()
		defer net.logOf(stuck).Hang()()
		w.expectSuccessor(stuck)
		return true
	})
}

// If this fails, a leader gives way because it is idle, or because one write has failed.
func TestIdleLeaderStays(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, _, _ := w.settledCluster()
		defer w.expectNoElection()()
		_, _ = net.node(leader).Propose(context.Background(), time.Nanosecond, fsm.NewCommand(fsm.Request{ID: "late"}, &fsm.Put{Key: "k"}))
		time.Sleep(5 * time.Second)
		before := net.lastEntry(leader).Index
		time.Sleep(15 * time.Second)
		if written, able := net.lastEntry(leader).Index-before, net.measured("fencekv_can_commit"); written > 1 || able != 1 {
			t.Errorf("an idle cluster wrote %d entries, and %v nodes say that they can commit", written, able)
		}
		return true
	})
}

// If this fails, a leader gives way while the follower that it needs installs a large snapshot.
func TestLeaderWaitsForSnapshot(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, third := w.beginInstall(&slowInstalls{takes: 9 * time.Second})
		net.crash(third)
		defer w.expectNoElection()()
		w.expectWrite(leader, "last")
		return true
	})
}

// If this fails, a leader gives way although its followers say that they are writing.
func TestLeaderWaitsForBusyFollowers(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, a, b := w.settledCluster()
		defer w.expectNoElection()()
		thawA, thawB := net.logOf(a).Hang(), net.logOf(b).Hang()
		go func() { _, _ = w.put(leader, "waits") }()
		time.Sleep(30 * time.Second)
		thawA()
		thawB()
		w.expectWrite(leader, "after")
		return true
	})
}

// If this fails, a leader gives way while it applies a long entry, such as a large restore.
func TestLeaderWaitsForLongEntry(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, _, _ := w.settledCluster()
		defer w.expectNoElection()()
		// The followers take even longer, and give no sign of work.
		respond := net.Hold(func(m sim.Message) bool { return m.To == leader && m.Kind == sim.KindEntries })
		go func() { _, _ = w.put(leader, "waits") }()
		// Responses that are under way must arrive first. A commit would wait for a mutex, which stops simulated time.
		time.Sleep(100 * time.Millisecond)
		release := net.node(leader).HoldApplying()
		time.Sleep(15 * time.Second)
		release()
		time.Sleep(15 * time.Second)
		respond()
		w.expectWrite(leader, "after")
		return true
	})
}

// If this fails, a former leader sends entries from its successor's log under its own old term.
func TestFormerLeaderSendsNothing(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old, a, b := w.settledCluster()
		last := net.lastEntry(old)
		late, next := net.play(a), net.play(b)
		defer late.stop()
		defer next.stop()
		replaced := time.Now().Add(15 * time.Second) // by then the leader pauses long between two tries
		late.follow(func(call raft.RPC) bool {
			if q, ok := call.Command.(*raft.AppendEntriesRequest); ok && time.Since(replaced) > time.Second {
				t.Errorf("%s sends a call of term %d after it has stepped down", old, q.Term)
			}
			call.Respond(nil, fmt.Errorf("%s is busy", a))
			return true
		})
		time.Sleep(time.Until(replaced))
		if !next.send(old, noops(last.Term+1, last, 1)) {
			return false
		}
		time.Sleep(15 * time.Second)
		return true
	})
}
