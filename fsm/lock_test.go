package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// TestOverlapAndQueue: a lock on a prefix excludes locks under it and the other way round, and
// nobody overtakes a waiter.
func TestOverlapAndQueue(t *testing.T) {
	w := newWorld(t)
	a := w.lock("app/x", "A", fsm.ModeIssue)
	ask := func(id, resource string, wait int64) fsm.Decision {
		return w.do(id, &fsm.Acquire{Resource: resource, Holder: id, LeaseID: "l" + id, TTLMs: 60_000, WaitMs: wait})
	}
	held := ask("B", "app/", 0)
	w.is(held, fsm.OutcomeRefused, fsm.LockHeld)
	if held.Holder != "A" || held.RemainingMs != 10_000 || held.Key != "app/x" {
		t.Fatalf("who is in the way: %+v", held)
	}
	w.is(ask("B", "app/", 60_000), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(ask("B", "app/", 60_000), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(ask("C", "app/y", 0), fsm.OutcomeRefused, fsm.LockHeld) // free, but B waits for the tree
	w.is(ask("C", "app/y", 60_000), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(ask("D", "app/x", 1_000), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(ask("E", "apple", 0), fsm.OutcomeApplied, fsm.Granted) // shares letters, not a segment
	w.sleep(2_000)
	w.is(w.do("rel", &fsm.Release{Resource: "app/x", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	if w.s.Waiter("app/x", "D") != nil {
		t.Fatal("D's wait was over before the release")
	}
	b := w.s.WaitResult(fsm.Wait{Resource: "app/", RequestID: "B"})
	w.is(b, fsm.OutcomeApplied, fsm.Granted)
	if w.s.Waiter("app/y", "C") == nil || w.s.Fence("app/y") != nil {
		t.Fatal("C was served while B holds the tree")
	}
	w.is(ask("B", "app/", 60_000), fsm.OutcomeReplayed, fsm.Granted) // the grant is found again
	w.is(w.do("rel2", &fsm.Release{Resource: "app/", LeaseID: b.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.is(w.s.WaitResult(fsm.Wait{Resource: "app/y", RequestID: "C"}), fsm.OutcomeApplied, fsm.Granted)
	w.is(ask("B", "app/", 0), fsm.OutcomeRefused, fsm.NotHolder) // its one effect is over
}

// TestLease: only the lease ID can renew and release a lock, and a renewal never moves the deadline
// back.
func TestLease(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeIssue)
	w.sleep(1_000)
	long := w.do("r1", &fsm.Renew{Resource: "k", LeaseID: a.LeaseID, TTLMs: 60_000})
	w.is(long, fsm.OutcomeApplied, fsm.Renewed)
	w.sleep(1_000)
	again := w.do("r1", &fsm.Renew{Resource: "k", LeaseID: a.LeaseID, TTLMs: 60_000})
	w.is(again, fsm.OutcomeReplayed, fsm.Renewed)
	short := w.do("r0", &fsm.Renew{Resource: "k", LeaseID: a.LeaseID, TTLMs: 2_000})
	if again.DeadlineMs != long.DeadlineMs || short.DeadlineMs != long.DeadlineMs {
		t.Fatalf("deadlines %d, %d, %d", long.DeadlineMs, again.DeadlineMs, short.DeadlineMs)
	}
	w.is(w.do("x", &fsm.Renew{Resource: "k", LeaseID: "foreign"}), fsm.OutcomeRefused, fsm.NotHolder)
	w.is(w.do("y", &fsm.Release{Resource: "k", LeaseID: "foreign"}), fsm.OutcomeRefused, fsm.NotHolder)
	w.sleep(58_999)
	w.do("", &fsm.Tick{})
	if w.s.Fence("k").Lock == nil {
		t.Fatal("the lease ended a millisecond early")
	}
	w.sleep(1)
	w.is(w.do("z", &fsm.Renew{Resource: "k", LeaseID: a.LeaseID}), fsm.OutcomeRefused, fsm.NotHolder)
	w.is(w.put("slow", "k", "still A", a.Token), fsm.OutcomeApplied, fsm.Written) // slow, not replaced
}

// TestReacquire: an acquire with IfToken gets the lock only if nobody else had the resource, or a
// part of it, in between.
func TestReacquire(t *testing.T) {
	w := newWorld(t)
	a := w.lock("app/", "A", fsm.ModeIssue)
	w.sleep(20_000)
	again := func(id string, token uint64) fsm.Decision {
		return w.do(id, &fsm.Acquire{Resource: "app/", Holder: "A", LeaseID: "l" + id, TTLMs: 5_000, IfToken: token})
	}
	d := again("1", a.Token)
	w.is(d, fsm.OutcomeApplied, fsm.Granted)
	if !d.Continuity || d.Token <= a.Token {
		t.Fatalf("%+v", d)
	}
	w.sleep(20_000)
	part := w.lock("app/x", "B", fsm.ModeIssue)
	w.sleep(20_000)
	refused := again("2", d.Token)
	w.is(refused, fsm.OutcomeRefused, fsm.StaleOwner)
	if refused.Issued != part.Token {
		t.Fatalf("issued %d, want B's %d", refused.Issued, part.Token)
	}
}

// TestNobodyWaitsForNothing: if no tokens are left, nobody must go on waiting for a free resource.
func TestNobodyWaitsForNothing(t *testing.T) {
	w := nearEnd(t, 2)
	a := w.lock("a/x", "A", fsm.ModeIssue)
	for _, r := range []string{"a/", "a/y"} {
		w.is(w.do(r, &fsm.Acquire{Resource: r, Holder: r, LeaseID: r, TTLMs: 1000, WaitMs: fsm.MaxWaitMs}), fsm.OutcomeWaiting, fsm.Waiting)
	}
	w.is(w.do("r", &fsm.Release{Resource: "a/x", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	if c := w.s.Counts(); c.Waiters != 0 && c.Locks == 0 {
		t.Errorf("%d wait while nothing is locked", c.Waiters)
	}
}
