package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// slowCommits makes every commit take a while, so that a leader's decision can be overtaken.
func (net *simNet) slowCommits() {
	net.SetRule(func(sim.Message) (time.Duration, bool) { return 40 * time.Millisecond, false })
}

// If this fails, two workers hold one lock. A waiter loses its connection, is granted the lock, and
// comes back just when the store gives it up.
func TestReturningWaiterKeepsItsLock(t *testing.T) {
	for _, level := range []uint64{fsm.Level1, fsm.Level2} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader := w.leaderAtLevel(level)
				node, told := net.node(leader), make(chan string, 100)
				net.slowCommits()
				acquire := func(resource, id string, ttl time.Duration) fsm.Decision {
					op := &fsm.Acquire{Resource: resource, Holder: id, LeaseID: id, TTLMs: ttl.Milliseconds(), WaitMs: 600_000}
					d, _ := node.Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: id}, op))
					return d
				}
				for i := range cap(told) { // they come back between 9.5 and 11.5 s after they have hung up
					go func() {
						resource := fmt.Sprint("job", i)
						acquire(resource, "first", 3*time.Second)
						acquire(resource, "second", 10*time.Minute)
						broken, cancel := context.WithTimeout(context.Background(), time.Second)
						defer cancel()
						_, _ = node.Await(broken, resource, "second")
						<-time.After(9500*time.Millisecond + time.Duration(i)*20*time.Millisecond)
						if acquire(resource, "second", 10*time.Minute).Code != fsm.Granted {
							resource = ""
						}
						told <- resource
					}()
				}
				<-time.After(30 * time.Second)
				state, _ := node.Stale()
				holders := 0
				for range cap(told) {
					if resource := <-told; resource != "" {
						holders++
						if state.Fence(resource).Lock == nil {
							t.Errorf("the caller was told that it holds %s for ten minutes, but the lock is free", resource)
						}
					}
				}
				if holders == 0 || level == fsm.Level2 && holders == cap(told) {
					t.Errorf("%d of %d callers got their locks", holders, cap(told))
				}
				return true
			})
		})
	}
}

// If this fails, a waiter loses its place because the leader reports its old connection after it has
// called again.
func TestLateReportOfAbsence(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		node := net.node(leader)
		w.acquire(leader, "first", 30*time.Second)
		w.acquire(leader, "second", time.Minute)
		time.AfterFunc(time.Second, func() {
			report := &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "job", RequestID: "second"}}}
			if _, err := node.Propose(context.Background(), time.Minute, &fsm.Command{Op: report}); err != nil {
				t.Error(err)
			}
		})
		d, err := node.Await(context.Background(), "job", "second")
		<-time.After(20 * time.Second)
		if state, _ := node.Stale(); err != nil || d.Code != fsm.Granted || state.Fence("job").Lock == nil {
			t.Errorf("the waiter got %q, %v, and the lock is %+v", d.Code, err, state.Fence("job").Lock)
		}
		return true
	})
}

// If this fails, dead waiters stay in their queues until an upgrade is finalized.
func TestDeadWaiterLeavesAtLevel1(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.leaderAtLevel(fsm.Level1)
		w.acquire(old, "holder", time.Minute)
		w.acquire(old, "dead", time.Minute)
		net.crash(old)
		next := w.awaitLeader(old)
		<-time.After(12 * time.Second)
		if state, _ := net.node(next).Stale(); state.Waiter("job", "dead") != nil {
			t.Error("the dead waiter is still in the queue")
		}
		return true
	})
}
