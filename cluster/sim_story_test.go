package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// A story is a test of a situation that random faults rarely cause. It reports whether the
// situation came about. If not, it is tried again. The seed doesn't decide Raft's timeouts, and some
// situations come about only in a few tries of twenty.
const tries = 300

// runStory runs a story in simulated time, until its situation has come about.
func runStory(t *testing.T, story func(w *simWorld, net *simNet) bool) {
	t.Helper()
	runStoryOf(t, []string{"n1", "n2", "n3"}, story)
}

// runStoryOf is runStory with other nodes.
func runStoryOf(t *testing.T, names []string, story func(w *simWorld, net *simNet) bool) {
	t.Helper()
	for seed := range uint64(tries) {
		happened := false
		synctest.Test(t, func(t *testing.T) {
			net := newSimNet(t, seed, names...)
			defer net.close()
			happened = story(newSimWorld(t, net), net)
		})
		if happened || t.Failed() {
			t.Logf("%d tries", seed+1)
			return
		}
	}
	t.Fatalf("the situation of the story did not come about in %d tries", tries)
}

// awaitLeader waits for a leader other than not, and returns its name.
func (w *simWorld) awaitLeader(not string) string {
	for range 2_000 {
		for _, name := range w.net.names {
			if node := w.net.node(name); name != not && node != nil && node.IsLeader() {
				return name
			}
		}
		time.Sleep(5 * time.Millisecond)
	}
	w.t.Fatal("there is no leader")
	return ""
}

func (w *simWorld) put(name, id string) (fsm.Decision, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return w.net.node(name).Propose(ctx, time.Minute, fsm.NewCommand(fsm.Request{ID: id}, &fsm.Put{Key: "k", Value: []byte(id)}))
}

// read reads from a node. If that succeeds, the answer must include revision.
func (w *simWorld) read(name string, revision uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if state, err := w.net.node(name).Read(ctx); err == nil && state.Revision() < revision {
		w.t.Errorf("%s answered a read with revision %d after %d was acknowledged", name, state.Revision(), revision)
	}
}

// delayHeartbeatAnswers makes a leader believe that it still leads after others have replaced it,
// as happens after a pause. The answers to its last heartbeats arrive late and one by one, and each
// looks like a new confirmation.
func (net *simNet) delayHeartbeatAnswers(leader string) {
	begin, held := time.Now(), time.Duration(0)
	net.SetRule(func(m sim.Message) (time.Duration, bool) {
		switch {
		case !m.Raft || m.From != leader && m.To != leader:
			return 0, false
		case m.To == leader && m.Answer:
			held++
			return max(0, held*240*time.Millisecond-time.Since(begin)), false
		case m.From == leader && !m.Answer && held < 4:
			return 0, false // one request each of heartbeat and replication to both
		}
		return 0, true
	})
}

// If this fails, a leader that was replaced answers reads with old values, because it still
// believes in its lease.
func TestDeposedLeaderReadsNothing(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		if _, err := w.put(old, "first"); err != nil {
			return false
		}
		net.delayHeartbeatAnswers(old)
		next := w.awaitLeader(old)
		second, err := w.put(next, "second")
		if err != nil {
			return false
		}
		happened := false
		var readers sync.WaitGroup
		for net.node(old).IsLeader() {
			happened = true
			readers.Go(func() { w.read(old, second.Revision) })
			time.Sleep(5 * time.Millisecond)
		}
		readers.Wait()
		return happened
	})
}

// If this fails, a new leader answers reads before it has applied everything that the old leader
// acknowledged.
func TestFreshLeaderReadsEverything(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		acknowledged, err := w.put(old, "w")
		if err != nil {
			return false
		}
		net.Isolate(old)
		happened := true
		for _, name := range net.names {
			if state, _ := net.node(name).Stale(); name != old && state.Revision() >= acknowledged.Revision {
				happened = false // the others already know that it is committed
			}
		}
		net.crash(old)
		net.Heal()
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			if m.Raft {
				return 50 * time.Millisecond, false
			}
			return 0, false
		})
		var readers sync.WaitGroup
		for range 400 {
			for _, name := range net.names {
				if name != old {
					readers.Go(func() { w.read(name, acknowledged.Revision) })
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
		readers.Wait()
		w.awaitLeader(old)
		return happened
	})
}

// If this fails, a write is reported as not applied although it takes effect. Its leader is cut
// off, and the others commit the write.
func TestCutOffLeaderDoesNotKnow(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			return 0, m.Raft && m.To == old
		})
		_, err := w.put(old, "w")
		var known *cluster.Error
		if !errors.As(err, &known) {
			w.t.Fatalf("the write ended with %v, want a *cluster.Error", err)
		}
		next := w.awaitLeader(old)
		state, _ := net.node(next).Stale()
		applied := state.Record("k", "w") != nil
		if applied && !known.Unknown {
			w.t.Errorf("the write was applied, but its answer says not applied: %v", err)
		}
		return applied
	})
}

// If this fails, callers of the other nodes wait for a silent leader until their own time is over.
// Instead, a write becomes unknown as soon as there is a new leader, and a read is answered by it.
func TestSilentLeader(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		for _, name := range net.names { // so that there is a connection, and the write leaves the node
			if _, err := w.put(name, "first-"+name); err != nil {
				return false
			}
		}
		net.Silence(old)
		begun := time.Now()
		inTime := func(what, name string) {
			if took := time.Since(begun); took > 4*time.Second {
				t.Errorf("a %s through %s took %s", what, name, took)
			}
		}
		var callers sync.WaitGroup
		defer callers.Wait()
		for _, name := range net.names {
			if name == old {
				continue
			}
			callers.Go(func() {
				_, err := w.put(name, "lost-on-"+name)
				if known, ok := errors.AsType[*cluster.Error](err); !ok || !known.Unknown {
					t.Errorf("a write through %s: %v, want an unknown outcome", name, err)
				}
				inTime("write", name)
			})
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				defer cancel()
				if _, err := net.node(name).Read(ctx); err != nil {
					t.Errorf("a read through %s: %v", name, err)
				}
				inTime("read", name)
			})
		}
		return true
	})
}

// If this fails, writes become unknown whenever a leader hands over. The old leader still answers
// the calls that the other nodes have sent it.
func TestLastWords(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		follower, _ := w.followers(old)
		if _, err := w.put(follower, "first"); err != nil {
			return false
		}
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			if !m.Raft && m.Answer && m.From == old {
				return 60 * time.Millisecond, false
			}
			return 0, false
		})
		answered := make(chan error, 1)
		go func() { _, err := w.put(follower, "second"); answered <- err }()
		time.Sleep(30 * time.Millisecond)
		state, _ := net.node(old).Stale()
		transferred := net.node(old).Transfer(context.Background(), "")
		err := <-answered
		if transferred != nil || state.Record("k", "second") == nil {
			return false
		}
		if err != nil {
			t.Errorf("a write that %s decided before it handed over: %v", old, err)
		}
		return true
	})
}

// If this fails, operators cannot remove a member whose host is gone.
func TestRemoveSilentMember(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		lost, _ := w.followers(leader)
		net.Silence(lost)
		begun := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := net.node(leader).Remove(ctx, lost, operator); err != nil {
			t.Errorf("remove %s: %v", lost, err)
		}
		if took := time.Since(begun); took > 3*time.Second {
			t.Errorf("it took %s to remove %s", took, lost)
		}
		return true
	})
}

// If this fails, a removal just after the first election is refused, and blames a member that responds.
func TestMemberWithoutTermResponds(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		release := net.Hold(func(m sim.Message) bool { return m.To == "n3" && m.Kind != sim.KindNone })
		leader := w.awaitLeader("")
		other, _ := w.followers(leader)
		time.AfterFunc(time.Second, release)
		if err := net.node(leader).Remove(w.t.Context(), other, operator); err != nil {
			w.t.Errorf("remove %s: %v", other, err)
		}
		return true
	})
}
