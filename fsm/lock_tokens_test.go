package fsm_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// TestLateWorker is why the store exists. Worker A stops before it saves, and its lease lapses. B
// takes over and saves. Then A wakes up and must not overwrite the work of B.
func TestLateWorker(t *testing.T) {
	w := newWorld(t)
	a := w.do("a-lock", &fsm.Acquire{Resource: "app/report", Holder: "A", LeaseID: "la", TTLMs: 10_000})
	w.is(a, fsm.OutcomeApplied, fsm.Granted)
	w.sleep(30_000)
	b := w.do("b-lock", &fsm.Acquire{Resource: "app/report", Holder: "B", LeaseID: "lb", TTLMs: 10_000})
	w.is(b, fsm.OutcomeApplied, fsm.Granted)
	w.is(w.do("b-save", &fsm.Put{Key: "app/report", Value: []byte("B"), Token: b.Token}), fsm.OutcomeApplied, fsm.Written)

	late := w.do("a-save", &fsm.Put{Key: "app/report", Value: []byte("A"), Token: a.Token})
	w.is(late, fsm.OutcomeRefused, fsm.StaleOwner)
	if late.MaxToken != b.Token || late.EnforcedBy == nil || late.EnforcedBy.Holder != "B" {
		t.Fatalf("evidence does not name B's token: %+v %+v", late, late.EnforcedBy)
	}
	if got := string(w.s.Entry("app/report").Now.Data); got != "B" {
		t.Fatalf("value is %q, want B's", got)
	}
}

// TestTokenRule tries all kinds of wrong tokens on a key that is covered by a lock on its prefix
// and was written by two holders.
func TestTokenRule(t *testing.T) {
	w := newWorld(t)
	old := w.lock("app/", "old", fsm.ModeIssue)
	w.is(w.put("p1", "app/db/x", "old", old.Token), fsm.OutcomeApplied, fsm.Written)
	w.sleep(20_000)
	foreign := w.lock("other", "somebody", fsm.ModeIssue)
	now := w.lock("app/", "new", fsm.ModeIssue)
	w.is(w.put("p2", "app/db/x", "new", now.Token), fsm.OutcomeApplied, fsm.Written)

	for i, c := range []struct {
		name  string
		key   string
		token uint64
		code  fsm.Code
	}{
		{"none on a fenced key", "app/db/x", 0, fsm.TokenRequired},
		{"none on a key under a fenced prefix", "app/never", 0, fsm.TokenRequired},
		{"an older holder's", "app/db/x", old.Token, fsm.StaleOwner},
		{"an older holder's, where it never wrote", "app/never", old.Token, fsm.StaleOwner},
		{"another resource's, too low", "app/db/x", foreign.Token, fsm.StaleOwner},
		{"never issued", "app/db/x", fsm.MaxNumber, fsm.TokenNotIssued},
		{"never issued, on a key of its own", "app/never", now.Token + 1, fsm.TokenNotIssued},
	} {
		before := w.s.Header()
		d := w.put(fmt.Sprint("bad-", i), c.key, "bad", c.token)
		if d.Outcome != fsm.OutcomeRefused || d.Code != c.code {
			t.Errorf("%s: got %s %s, want refused %s", c.name, d.Outcome, d.Code, c.code)
		}
		after := w.s.Header()
		before.Index, before.ClockMs, before.EventSeq, before.Sum = after.Index, after.ClockMs, after.EventSeq, after.Sum
		if !reflect.DeepEqual(before, after) || w.value("app/db/x") != "new" || w.s.Entry("app/never") != nil {
			t.Errorf("%s: the refusal changed something: %+v → %+v", c.name, before, after)
		}
		if w.s.Record(c.key, fmt.Sprint("bad-", i)) != nil {
			t.Errorf("%s: the refusal was recorded", c.name)
		}
	}
	w.is(w.do("r", &fsm.Release{Resource: "app/", LeaseID: now.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.is(w.put("late", "app/db/x", "late", now.Token), fsm.OutcomeRefused, fsm.TokenRetired)
	if e := w.s.Entry("app/db/x"); e.Now.Version != 2 || e.Now.Holder != "new" {
		t.Errorf("the key was written %d times, last by %q; want 2, by new", e.Now.Version, e.Now.Holder)
	}
}

// TestModeWrite: in mode write, the old holder's late write passes until the new holder has
// written, and never after that.
func TestModeWrite(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeWrite)
	if f := w.s.Fence("k"); f.MaxToken != 0 || f.Issued != a.Token {
		t.Fatalf("after the grant: %+v", f)
	}
	w.is(w.put("1", "k", "A", a.Token), fsm.OutcomeApplied, fsm.Written)
	w.sleep(20_000)
	b := w.lock("k", "B", fsm.ModeWrite)
	w.is(w.put("2", "k", "A late", a.Token), fsm.OutcomeApplied, fsm.Written)
	w.is(w.put("3", "k", "B", b.Token), fsm.OutcomeApplied, fsm.Written)
	w.is(w.put("4", "k", "A later", a.Token), fsm.OutcomeRefused, fsm.StaleOwner)
	for range fsm.MaxValidTokens { // a ninth issue displaces the oldest kept
		w.sleep(20_000)
		w.lock("k", "C", fsm.ModeWrite)
	}
	if f := w.s.Fence("k"); len(f.Tokens) != fsm.MaxValidTokens || f.MaxToken != b.Token+1 || f.Enforced.Cause != fsm.CauseDisplace {
		t.Fatalf("after %d more grants: %d issues, maxToken %d (%+v)", fsm.MaxValidTokens, len(f.Tokens), f.MaxToken, f.Enforced)
	}
}

// TestOnlyCoveringLocksCount: a worker must not be able to write a key that its lock does not
// cover, or to keep others from writing it.
func TestOnlyCoveringLocksCount(t *testing.T) {
	w := newWorld(t)
	deploy := w.lock("deploy", "A", fsm.ModeIssue)
	refused := w.put("1", "app/version", "1.2", deploy.Token)
	w.is(refused, fsm.OutcomeRefused, fsm.TokenNotIssued)
	if refused.IssuedFor != "deploy" {
		t.Errorf("the refusal names the lock %q", refused.IssuedFor)
	}
	w.is(w.put("2", "app/version", "1.3", 0), fsm.OutcomeApplied, fsm.Written)
	w.is(w.put("3", "app/version", "1.4", fsm.MaxNumber), fsm.OutcomeRefused, fsm.TokenNotIssued)
	w.is(w.do("4", &fsm.Delete{Key: "app/version"}), fsm.OutcomeApplied, fsm.Deleted)

	a := w.lock("app", "A", fsm.ModeIssue) // no slash: the key itself, nothing under it
	w.is(w.do("r", &fsm.Release{Resource: "app", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.lock("app", "B", fsm.ModeIssue)
	w.is(w.put("5", "app/x", "late", a.Token), fsm.OutcomeRefused, fsm.TokenNotIssued)
	w.is(w.put("6", "app", "late", a.Token), fsm.OutcomeRefused, fsm.StaleOwner)
}

// TestSlowWorkerKeepsItsToken: in mode write, a slow worker must not lose its token because others
// took the lock and released it without writing.
func TestSlowWorkerKeepsItsToken(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeWrite)
	w.sleep(20_000)
	for i := range 3 * fsm.MaxValidTokens {
		l := w.lock("k", "B", fsm.ModeWrite)
		w.do(fmt.Sprint("r", i), &fsm.Release{Resource: "k", LeaseID: l.LeaseID})
	}
	w.is(w.put("1", "k", "v", a.Token), fsm.OutcomeApplied, fsm.Written)
}

// TestAdministration: a revoke refuses the holder at once, and a require works before the first
// lock.
func TestAdministration(t *testing.T) {
	w := newWorld(t)
	w.is(w.do("r0", &fsm.Revoke{Resource: "app/k"}), fsm.OutcomeRefused, fsm.LockNotFound)
	a := w.lock("app/k", "A", fsm.ModeIssue)
	w.put("1", "app/k", "v", a.Token)
	w.is(w.do("r1", &fsm.Revoke{Resource: "app/k"}), fsm.OutcomeApplied, fsm.Revoked)
	w.is(w.put("2", "app/k", "late", a.Token), fsm.OutcomeRefused, fsm.StaleOwner)
	w.is(w.do("q", &fsm.Require{Resource: "plain"}), fsm.OutcomeApplied, fsm.Required)
	w.is(w.put("3", "plain", "v", 0), fsm.OutcomeRefused, fsm.TokenRequired)
}

// TestMarksAreLimited: nothing removes the mark of a require, so there must be a limit.
func TestMarksAreLimited(t *testing.T) {
	w := newWorld(t)
	for i := range fsm.MaxRequired {
		w.is(w.do(fmt.Sprint(i), &fsm.Require{Resource: fmt.Sprint("job/", i)}), fsm.OutcomeApplied, fsm.Required)
	}
	w.is(w.do("again", &fsm.Require{Resource: "job/0"}), fsm.OutcomeApplied, fsm.Required)
	w.is(w.do("more", &fsm.Require{Resource: "other"}), fsm.OutcomeRefused, fsm.LimitExceeded)
}

// TestTxn: a transaction writes all of its keys or none, and each key needs one of its tokens.
func TestTxn(t *testing.T) {
	w := newWorld(t)
	a, b := w.lock("a", "A", fsm.ModeIssue), w.lock("b/", "A", fsm.ModeIssue)
	w.put("seed", "free", "v", 0)
	txn := func(id string, tokens []uint64, ops ...fsm.Op) fsm.Decision {
		return w.do(id, &fsm.Txn{Resource: "batch", Tokens: tokens, Ops: ops})
	}
	write := func(key string) fsm.Op { return &fsm.Put{Key: key, Value: []byte("t")} }
	both := []uint64{a.Token, b.Token}
	before := w.s.Revision()
	short := txn("1", both[:1], write("a"), write("b/x"))
	w.is(short, fsm.OutcomeRefused, fsm.StaleOwner)
	if short.Key != "b/x" || short.FailedOp != 1 || w.s.Revision() != before || w.value("a") != "" {
		t.Fatalf("half a transaction: %+v", short)
	}
	w.is(txn("2", nil, write("a")), fsm.OutcomeRefused, fsm.TokenRequired)
	w.is(txn("4", both, write("a"), write("b/x"), write("plain"), &fsm.Check{Key: "free", If: fsm.Condition{Exists: true}}), fsm.OutcomeApplied, fsm.Committed)
	for _, key := range []string{"a", "b/x", "plain"} {
		if w.s.Entry(key).Now.Revision != w.s.Revision() {
			t.Errorf("%s is at revision %d, the store at %d", key, w.s.Entry(key).Now.Revision, w.s.Revision())
		}
	}
	if w.s.Fence("plain") != nil {
		t.Error("a key that was never fenced was fenced by a transaction's tokens")
	}
	miss := txn("5", both[:1], &fsm.Check{Key: "free", If: fsm.Condition{Absent: true}}, write("a"))
	w.is(miss, fsm.OutcomeRefused, fsm.RevisionMismatch)
	if miss.Key != "free" || miss.FailedOp != 0 || w.s.Entry("a").Now.Version != 1 {
		t.Fatalf("%+v", miss)
	}
	replay := txn("4", both, write("a"), write("b/x"), write("plain"), &fsm.Check{Key: "free", If: fsm.Condition{Exists: true}})
	w.is(replay, fsm.OutcomeReplayed, fsm.Committed)
	if fmt.Sprint(replay.Versions) != "[1 1 1 0]" {
		t.Errorf("versions %v", replay.Versions)
	}
}

// TestEveryTokenOfTxnCounts: a worker whose lock is gone must not get a transaction
// through only because its keys need no token.
func TestEveryTokenOfTxnCounts(t *testing.T) {
	w := newWorld(t)
	a := w.lock("job", "A", fsm.ModeIssue)
	txn := func(id string, token uint64, ops ...fsm.Op) fsm.Decision {
		return w.do(id, &fsm.Txn{Resource: "report", Tokens: []uint64{token}, Ops: ops})
	}
	write, check := &fsm.Put{Key: "report", Value: []byte("v")}, &fsm.Check{Key: "job", If: fsm.Condition{Absent: true}}
	w.is(txn("1", a.Token, write), fsm.OutcomeRefused, fsm.TokenNotIssued)
	w.is(txn("2", a.Token, write, check), fsm.OutcomeApplied, fsm.Committed)
	w.is(w.do("r", &fsm.Release{Resource: "job", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.lock("job", "B", fsm.ModeIssue)
	late := txn("3", a.Token, write, check)
	w.is(late, fsm.OutcomeRefused, fsm.StaleOwner)
	if late.Key != "job" || late.FailedOp != 1 {
		t.Errorf("the refusal blames %s, operation %d", late.Key, late.FailedOp)
	}
}

// TestReport: the report of an enforcement point tells which late workers can still write there. It
// must not go back to an older token, and must be forgotten with the fence.
func TestReport(t *testing.T) {
	w := newWorld(t)
	report := func(id string, token uint64) fsm.Decision {
		return w.do(id, &fsm.Report{Resource: "job", Point: "postgres", Token: token})
	}
	w.is(report("0", 1), fsm.OutcomeRefused, fsm.TokenNotIssued)
	a := w.lock("job", "A", fsm.ModeIssue)
	w.is(w.do("r", &fsm.Release{Resource: "job", LeaseID: a.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.is(report("1", a.Token), fsm.OutcomeApplied, fsm.Reported) // released, and still what the point enforces
	b := w.lock("job", "B", fsm.ModeIssue)
	w.is(report("2", b.Token), fsm.OutcomeApplied, fsm.Reported)
	w.is(report("3", a.Token), fsm.OutcomeRefused, fsm.StaleOwner)
	w.is(report("4", b.Token+1), fsm.OutcomeRefused, fsm.TokenNotIssued)
	if points := w.s.Fence("job").Points; len(points) != 1 || points[0].Token != b.Token {
		t.Errorf("points %+v", points)
	}
	w.sleep(10_000)
	w.do("", &fsm.Tick{})
	w.sleep(fsm.TokenLifeMs)
	w.do("", &fsm.Tick{})
	if f := w.s.Fence("job"); f != nil {
		t.Errorf("a day after the last lease: %s", show(f))
	}
}

// TestCheckNeedsTransaction: Apply cannot run a check on its own. If one came into the log, it
// would stop every node.
func TestCheckNeedsTransaction(t *testing.T) {
	check := &fsm.Check{Key: "k", If: fsm.Condition{Exists: true}}
	if err := fsm.Validate(fsm.NewCommand(fsm.Request{ID: "1"}, check)); err == nil {
		t.Error("a check without a transaction is valid")
	}
	txn := &fsm.Txn{Resource: "k", Ops: []fsm.Op{check}}
	if err := fsm.Validate(fsm.NewCommand(fsm.Request{ID: "1"}, txn)); err != nil {
		t.Errorf("a transaction with a check: %v", err)
	}
}
