package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// acquire proposes an acquire. If the lock is held, it returns while the acquire is waiting.
func (w *simWorld) acquire(leader, id string, ttl time.Duration) fsm.Decision {
	w.t.Helper()
	op := &fsm.Acquire{Resource: "job", Holder: id, LeaseID: id, TTLMs: ttl.Milliseconds(), WaitMs: 600_000}
	d, err := w.net.node(leader).Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: id}, op))
	if err != nil {
		w.t.Fatalf("%s: %v", id, err)
	}
	return d
}

// If this fails, a lock goes to one dead waiter after the other when an outage is over. The new
// leader has to remove the waiters that don't call again.
func TestDeadWaitersAreDismissed(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		w.acquire(old, "holder", 10*time.Second)
		for i := range 5 {
			if d := w.acquire(old, fmt.Sprint("dead", i), 10*time.Second); d.Outcome != fsm.OutcomeWaiting {
				t.Fatalf("dead%d: %+v", i, d)
			}
		}
		net.crash(old)
		next := w.awaitLeader(old)
		begun := time.Now()
		if d := w.acquire(next, "living", 10*time.Second); d.Outcome != fsm.OutcomeWaiting {
			t.Fatalf("living: %+v", d)
		}
		d, err := net.node(next).Await(context.Background(), "job", "living")
		if took := time.Since(begun); err != nil || d.Code != fsm.Granted || took > 20*time.Second {
			t.Errorf("the living worker got %s, %v after %s", d.Code, err, took)
		}
		return true
	})
}

// If this fails, a waiter loses its place in the queue when its connection breaks, or a lock stays
// with a waiter that is gone.
func TestCallersComeBack(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		w.acquire(leader, "holder", 20*time.Second)
		w.acquire(leader, "gone", time.Hour)
		w.acquire(leader, "back", 20*time.Second)
		await := func(id string, patience time.Duration) (fsm.Decision, error) {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			return net.node(leader).Await(ctx, "job", id)
		}
		second := make(chan fsm.Decision, 1)
		go func() { // on a new connection, before the old one has ended
			time.Sleep(time.Second)
			w.acquire(leader, "back", 20*time.Second)
			d, _ := await("back", time.Minute)
			second <- d
		}()
		if _, err := await("back", 2*time.Second); err == nil {
			t.Error("the first connection got an answer")
		}
		if _, err := await("gone", 15*time.Second); err == nil { // hangs up just before its turn
			t.Error("the lock was free too early")
		}
		begun := time.Now()
		if d := <-second; d.Code != fsm.Granted || time.Since(begun) > 15*time.Second {
			t.Errorf("the caller that came back got %+v after %s", d, time.Since(begun))
		}
		return true
	})
}

// If this fails, a holder that renews its lease loses the lock, because a connection broke while it waited.
func TestRenewedLockStays(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		node := net.node(leader)
		w.acquire(leader, "first", 2*time.Second)
		w.acquire(leader, "second", time.Minute)
		broken, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = node.Await(broken, "job", "second")
		time.Sleep(3 * time.Second)
		for _, id := range []string{"early", "late"} {
			renew := fsm.NewCommand(fsm.Request{ID: id}, &fsm.Renew{Resource: "job", LeaseID: "second"})
			if d, err := node.Propose(context.Background(), time.Minute, renew); err != nil || d.Code != fsm.Renewed {
				t.Errorf("the %s renewal gets %s, %v", id, d.Code, err)
			}
			time.Sleep(20 * time.Second) // longer than the leader waits for a caller
		}
		return true
	})
}
