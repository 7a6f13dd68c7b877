package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/test/kit/sim"
)

func (w *simWorld) expectRefusal(err error, why string) {
	w.t.Helper()
	if e, ok := errors.AsType[*cluster.Error](err); !ok || e.Reason != cluster.Conflict || e.Unknown || !strings.Contains(e.Error(), why) {
		w.t.Errorf("the transfer ended with %v, want a refusal with %q", err, why)
	}
}

func (w *simWorld) expectWrite(name, id string) {
	w.t.Helper()
	if _, err := w.put(name, id); err != nil {
		w.t.Errorf("write %q: %v", id, err)
	}
}

// If this fails, transfers to a frozen member block all writes, and a shutdown does not hand over.
func TestTransferToFrozenMember(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, frozen, healthy := w.settledCluster()
		net.Silence(frozen)
		time.Sleep(20 * time.Millisecond)
		for i := range 3 {
			w.expectWrite(leader, fmt.Sprint(i))
			w.expectRefusal(net.node(leader).Transfer(context.Background(), frozen), frozen+" does not respond")
		}
		w.expectWrite(leader, "last")
		net.node(leader).HandOver()
		time.Sleep(100 * time.Millisecond)
		if !net.node(healthy).IsLeader() {
			t.Errorf("%s has not handed over to %s", leader, healthy)
		}
		return true
	})
}

// If this fails, two transfers at once can block Raft, and a shutdown gives up although it could hand over.
func TestOneTransferAtATime(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, frozen, healthy := w.settledCluster()
		net.Silence(frozen)
		time.Sleep(20 * time.Millisecond)
		node := net.node(leader)
		go func() { _ = node.Transfer(context.Background(), frozen) }()
		time.Sleep(time.Millisecond)
		w.expectRefusal(node.Transfer(context.Background(), healthy), "under way")
		node.HandOver()
		time.Sleep(100 * time.Millisecond)
		if !net.node(healthy).IsLeader() {
			t.Errorf("%s has not handed over to %s", leader, healthy)
		}
		return true
	})
}

// If this fails, a member that freezes at the last step of a transfer blocks writes for ten seconds.
func TestFreezeAtEndOfTransfer(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, name, _ := w.settledCluster()
		member := net.play(name)
		defer member.stop()
		member.follow(func(call raft.RPC) bool { _, last := call.Command.(*raft.TimeoutNowRequest); return last })
		time.Sleep(time.Second)
		if err := net.node(leader).Transfer(context.Background(), name); err == nil {
			t.Error("the transfer has succeeded")
		}
		time.Sleep(100 * time.Millisecond)
		w.expectWrite(leader, "after")
		return true
	})
}

// If this fails, a second transfer follows one whose request Raft may still have in its queue. The member
// responds, but so slowly that a transfer times out.
func TestTransferAfterFailedOne(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, name, _ := w.settledCluster()
		member := net.play(name)
		defer member.stop()
		var healthy, asked atomic.Bool
		member.follow(func(call raft.RPC) bool {
			if _, last := call.Command.(*raft.TimeoutNowRequest); last {
				asked.Store(true)
			} else if !healthy.Load() {
				time.Sleep(800 * time.Millisecond)
			}
			return false
		})
		transfer := func(id string) error {
			w.expectWrite(leader, id) // so that the member is behind
			return net.node(leader).Transfer(context.Background(), name)
		}
		time.Sleep(time.Second)
		if err := transfer("a"); err == nil || !strings.Contains(err.Error(), "timeout") {
			return false
		}
		time.Sleep(100 * time.Millisecond)
		w.expectRefusal(transfer("b"), "has just failed")
		w.expectWrite(leader, "after")
		healthy.Store(true)
		time.Sleep(3 * time.Second)
		asked.Store(false)
		if err := transfer("c"); !asked.Load() {
			t.Errorf("a transfer to a member that has recovered: %v", err)
		}
		return true
	})
}

// If this fails, a transfer on slow disks times out. The leader then writes again, and the chosen member loses its
// election because it lacks those entries.
func TestTransferOnSlowDisks(t *testing.T) {
	for _, sync := range []time.Duration{150 * time.Millisecond, time.Second} {
		runStory(t, func(w *simWorld, net *simNet) bool {
			leader, to, _ := w.settledCluster()
			for _, name := range net.names {
				net.logOf(name).SetSync(sync)
				defer net.logOf(name).SetSync(0)
			}
			w.expectWrite(leader, "first")
			w.expectWrite(leader, "second")
			if err := net.node(leader).Transfer(context.Background(), to); err != nil {
				t.Errorf("with syncs of %s: %v", sync, err)
			}
			if next := w.awaitLeader(leader); next != to {
				t.Errorf("with syncs of %s, %s leads instead of %s", sync, next, to)
			}
			return true
		})
	}
}

// If this fails, one stall of a member passes for a slow disk, because it has delayed several calls. A transfer that
// fails then blocks all writes for up to 15 seconds.
func TestFailedTransferAfterStall(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, to, _ := w.settledCluster()
		release := net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindEntries && m.From == to })
		for i := range 3 {
			w.expectWrite(leader, fmt.Sprint(i))
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(400 * time.Millisecond)
		release()
		time.Sleep(50 * time.Millisecond)
		return w.failTransfer(leader, to)
	})
}

// If this fails, stalls that are over pass for a slow disk. If the member then hangs, a transfer to it blocks all
// writes for up to 15 seconds.
func TestTransferAfterSeveralStalls(t *testing.T) {
	for name, hangsAtOnce := range map[string]bool{"hangs before": true, "hangs at the last step": false} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader, to, _ := w.settledCluster()
				for i := range 3 {
					thaw := net.logOf(to).Hang()
					w.expectWrite(leader, fmt.Sprint(i))
					time.Sleep(600 * time.Millisecond)
					thaw()
					time.Sleep(50 * time.Millisecond)
				}
				if hangsAtOnce {
					defer net.logOf(to).Hang()()
				}
				return w.failTransfer(leader, to)
			})
		})
	}
}

// failTransfer reports whether it could make a transfer fail. The leader must then soon commit again.
func (w *simWorld) failTransfer(leader, to string) bool {
	accepted := false // the member falls silent once it has accepted the transfer
	defer w.net.Hold(func(m sim.Message) bool {
		accepted = accepted || m.Kind == sim.KindTransfer
		return accepted && m.From == to && m.Kind != sim.KindTransfer
	})()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := w.net.node(leader).Transfer(ctx, to); err == nil {
		return false
	}
	w.awaitCommit(to)
	return true
}

// If this fails, a leader on slow disks gives up a transfer of its own before it has begun.
func TestOwnTransfersOnSlowDisks(t *testing.T) {
	lowSpace := func(net *simNet, leader string) { net.setFree(leader, simStorageLow-1) }
	shutdown := func(net *simNet, leader string) { net.node(leader).HandOver() }
	for name, c := range map[string]struct {
		begin func(net *simNet, leader string)
		sync  time.Duration
	}{
		"low space": {lowSpace, 2500 * time.Millisecond},
		"shutdown":  {shutdown, time.Second}, // which waits only for six election timeouts
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader, _, _ := w.settledCluster()
				for _, name := range net.names {
					net.logOf(name).SetSync(c.sync)
					defer net.logOf(name).SetSync(0)
				}
				for range 2 {
					_ = w.probe(leader) // is committed later
					time.Sleep(3 * c.sync)
				}
				c.begin(net, leader)
				time.Sleep(time.Minute)
				if next, _ := w.raftLeader(); next == leader || next == "" {
					t.Errorf("%q leads after %s", next, leader)
				}
				return true
			})
		})
	}
}
