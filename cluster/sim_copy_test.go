package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// followers returns the two nodes that do not lead.
func (w *simWorld) followers(leader string) (first, second string) {
	for _, name := range w.net.names {
		switch {
		case name == leader:
		case first == "":
			first = name
		default:
			second = name
		}
	}
	return first, second
}

// awaitCopied waits until a node has stopped because another runs with its identity, and
// ends its process.
func (w *simWorld) awaitCopied(name string) {
	w.t.Helper()
	node := w.net.node(name)
	select {
	case <-node.Done():
		if !errors.Is(node.Err(), cluster.ErrCopied) {
			w.t.Errorf("%s stopped: %v", name, node.Err())
		}
	case <-time.After(10 * time.Second):
		w.t.Errorf("%s runs on beside another process with its identity", name)
	}
	w.net.crash(name)
}

// startWithCopy starts a node that is down, and then a copy of it that can't reach it. The copy must stop.
func (w *simWorld) startWithCopy(original string) {
	w.t.Helper()
	w.net.copyData(original, "copy")
	w.net.start(original)
	time.Sleep(3 * time.Second)
	w.net.SetLink("copy", original, sim.Link{Lost: true})
	w.net.start("copy")
	w.awaitCopied("copy")
}

// If this fails, acknowledged writes are lost and tokens are issued twice after a move. The data of
// a node was copied to another machine, and then the old machine starts again. It lacks what the
// new one has acknowledged. Together with a member that missed the move, it would be a majority.
func TestOldMachineStartsAgain(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		moved, absent := w.followers(leader)
		if _, err := w.put(leader, "r1"); err != nil {
			return false
		}
		net.crash(absent)
		net.crash(moved)
		net.copyData(moved, "new")
		net.start("new")
		acknowledged, err := w.put(leader, "r2")
		if err != nil {
			return false
		}
		net.start(moved)
		w.awaitCopied(moved)
		net.crash(leader)
		net.Isolate("new")
		net.start(absent)
		time.Sleep(5 * time.Second) // for the old machine and the absent member to elect a leader
		net.Heal()
		next := w.awaitLeader(leader)
		state, err := net.node(next).Read(context.Background())
		if err != nil || state.Revision() < acknowledged.Revision {
			w.t.Errorf("revision %d was acknowledged, and %s now holds %d: %v", acknowledged.Revision, next, state.Revision(), err)
		}
		net.start(moved) // as a supervisor does
		w.awaitCopied(moved)
		return true
	})
}

// If this fails, a copy of a node runs beside the original. The copy cannot reach the original, but
// it has to stop, and the original has to continue.
func TestCopyBesideOriginal(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		original, other := w.followers(leader)
		net.crash(original)
		w.startWithCopy(original)
		net.crash(other) // so that the original is needed
		if _, err := w.put(leader, "r1"); err != nil {
			w.t.Errorf("write with the original: %v", err)
		}
		return true
	})
}
