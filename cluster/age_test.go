package cluster_test

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// checkAge fails the test if a node lacks a write that was acknowledged at some time, and claims to have
// been current since. It reports whether the node lacks the write.
func (w *simWorld) checkAge(name string, write fsm.Decision, acknowledged time.Time) bool {
	w.t.Helper()
	state, age := w.net.node(name).Stale()
	lacks := state.Revision() < write.Revision
	if since := time.Since(acknowledged); lacks && age < since {
		w.t.Fatalf("%s says that its age is %s, but lacks a write from %s ago", name, age, since)
	}
	return lacks
}

// awaitCurrent fails the test unless a node soon knows that it is current.
func (w *simWorld) awaitCurrent(name string) {
	w.t.Helper()
	for began := time.Now(); w.net.node(name).Age() > time.Second; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 15*time.Second {
			w.t.Fatalf("the age of %s stays at %s", name, w.net.node(name).Age())
		}
	}
}

// If this fails, a follower that hears the leader but stores no entries presents old data as current.
func TestAgeOfStuckFollower(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		stuck, _ := w.followers(leader)
		time.Sleep(2 * time.Second)
		defer w.awaitCurrent(stuck)
		defer net.logOf(stuck).Hang()()
		write, err := w.put(leader, "new")
		if err != nil {
			return false
		}
		acknowledged := time.Now()
		time.Sleep(3 * time.Second)
		return w.checkAge(stuck, write, acknowledged)
	})
}

// If this fails, a node that was down presents old data as current until it has caught up.
func TestAgeAfterRestart(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		late, _ := w.followers(leader)
		time.Sleep(2 * time.Second)
		net.crash(late)
		write, err := w.put(leader, "new")
		if err != nil {
			return false
		}
		acknowledged := time.Now()
		time.Sleep(5 * time.Second)
		net.start(late)
		happened := false
		for w.checkAge(late, write, acknowledged) {
			happened = true
			time.Sleep(5 * time.Millisecond)
		}
		w.awaitCurrent(late)
		return happened
	})
}

// If this fails, a leader that was replaced, for example during a pause, presents old data as current.
func TestAgeOfDeposedLeader(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		if _, err := w.put(old, "first"); err != nil {
			return false
		}
		net.delayHeartbeatAnswers(old)
		write, err := w.put(w.awaitLeader(old), "second")
		if err != nil {
			return false
		}
		acknowledged, happened := time.Now(), false
		for time.Sleep(time.Millisecond); net.node(old).IsLeader(); time.Sleep(5 * time.Millisecond) {
			happened = w.checkAge(old, write, acknowledged)
		}
		return happened
	})
}

// If this fails, the nodes of an idle cluster look outdated, or fill the log to prove that they are not.
func TestAgeOfIdleCluster(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := net.node(w.awaitLeader(""))
		time.Sleep(3 * time.Second)
		before := leader.Status().CommitIndex
		for range 100 {
			time.Sleep(70 * time.Millisecond)
			for _, name := range net.names {
				if age := net.node(name).Age(); age > 250*time.Millisecond {
					t.Fatalf("the age of %s is %s", name, age)
				}
			}
		}
		if written := leader.Status().CommitIndex - before; written > 0 {
			t.Errorf("the idle cluster wrote %d entries", written)
		}
		return true
	})
}
