package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// TestSequence: writes with sequence numbers take effect once and in order.
func TestSequence(t *testing.T) {
	w := newWorld(t)
	a := w.lock("app/", "A", fsm.ModeIssue)
	step := func(n uint64, key, value string) fsm.Decision {
		return w.do("", &fsm.Put{Key: key, Value: []byte(value), Token: a.Token, Sequence: n})
	}
	w.is(step(2, "app/x", "b"), fsm.OutcomeRefused, fsm.SequenceGap)
	w.is(step(1, "app/x", "a"), fsm.OutcomeApplied, fsm.Written)
	w.is(step(1, "app/x", "a"), fsm.OutcomeReplayed, fsm.Written)
	w.is(step(1, "app/x", "other"), fsm.OutcomeRefused, fsm.RequestMismatch)
	w.is(step(2, "app/y", "b"), fsm.OutcomeApplied, fsm.Written)
	w.is(step(1, "app/x", "a"), fsm.OutcomeRefused, fsm.SequencePassed)
	gap := step(9, "app/y", "c")
	w.is(gap, fsm.OutcomeRefused, fsm.SequenceGap)
	if gap.Expected != 3 || w.s.Counts().Requests != 1 { // the acquire's record only
		t.Fatalf("expected %d, %d records", gap.Expected, w.s.Counts().Requests)
	}
}

// TestNumberedWriteWithoutID: a numbered write took effect and is sent again with a stale token.
// The refusal must not say that it never took effect.
func TestNumberedWriteWithoutID(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeIssue)
	put := func(token, number uint64) fsm.Decision {
		return w.send(fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: "k", Value: []byte("v"), Token: token, Sequence: number}))
	}
	w.is(put(a.Token, 1), fsm.OutcomeApplied, fsm.Written)
	w.is(put(a.Token, 2), fsm.OutcomeApplied, fsm.Written)
	w.sleep(20_000)
	b := w.lock("k", "B", fsm.ModeIssue)
	for number, want := range map[uint64]string{1: "unknown", 2: "applied", 3: "not applied"} {
		d := put(a.Token, number)
		w.is(d, fsm.OutcomeRefused, fsm.StaleOwner)
		if got := earlierCopy(d); got != want {
			t.Errorf("write %d was %s, the refusal says %s", number, want, got)
		}
	}
	w.is(put(b.Token, 1), fsm.OutcomeApplied, fsm.Written)
	if got := earlierCopy(put(a.Token, 2)); got != "unknown" {
		t.Errorf("after a newer token's write the refusal says %s", got)
	}
}

// TestNumberedWriteOfForgottenFence: a new fence knows nothing about the writes under a forgotten
// one, and must not say that they never took effect.
func TestNumberedWriteOfForgottenFence(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeIssue)
	put := func() fsm.Decision {
		return w.send(fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: "k", Value: []byte("v"), Token: a.Token, Sequence: 1}))
	}
	w.is(put(), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do("d", &fsm.Delete{Key: "k", Token: a.Token}), fsm.OutcomeApplied, fsm.Deleted)
	w.is(w.do("r", &fsm.Release{Resource: "k", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.sleep(fsm.ReleasedFenceMs + 1)
	w.do("", &fsm.Tick{})
	if w.s.Fence("k") != nil {
		t.Fatal("the fence is still there: the test proves nothing")
	}
	if got := earlierCopy(put()); got != "unknown" {
		t.Errorf("without a fence the refusal says %s", got)
	}
	w.lock("k", "B", fsm.ModeIssue)
	late := put()
	w.is(late, fsm.OutcomeRefused, fsm.StaleOwner)
	if got := earlierCopy(late); got == "not applied" {
		t.Errorf("the write took effect, the refusal says %s", got)
	}
}

// TestResendWithoutNumbers: a numbered write that took effect must not be refused when it is sent
// again, even if no revisions are left.
func TestResendWithoutNumbers(t *testing.T) {
	w := nearEnd(t, 1)
	a := w.lock("k", "A", fsm.ModeIssue)
	put := func() fsm.Decision {
		return w.send(fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: "k", Value: []byte("v"), Token: a.Token, Sequence: 1}))
	}
	w.is(put(), fsm.OutcomeApplied, fsm.Written)
	w.is(put(), fsm.OutcomeReplayed, fsm.Written)
}

// TestPassedNumberIsUnknown: a number that was used before may be that of this very write. The
// refusal must say that nobody knows.
func TestPassedNumberIsUnknown(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeIssue)
	put := func(number uint64) fsm.Decision {
		return w.send(fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: "k", Value: []byte("v"), Token: a.Token, Sequence: number}))
	}
	w.is(put(1), fsm.OutcomeApplied, fsm.Written)
	w.is(put(2), fsm.OutcomeApplied, fsm.Written)
	late := put(1)
	w.is(late, fsm.OutcomeRefused, fsm.SequencePassed)
	if got := earlierCopy(late); got == "not applied" {
		t.Errorf("the write took effect, the refusal says %s", got)
	}
}
