package fsm_test

import (
	"bytes"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// ttl is what the witness knows about the newest put with a TTL of a key, from level 3 on.
type ttl struct {
	token      uint64
	before     uint64 // the token of the put before, or 0
	deadlineMs int64
	graceMs    int64 // a lock may keep the key until then
	released   bool  // or revoked
	replaced   bool  // by a write with another token, or by a restore
}

// mayLive reports whether the key may still have its value.
func (t ttl) mayLive(clockMs int64) bool {
	return !t.replaced && clockMs < max(t.deadlineMs, t.graceMs)
}

func isPutWithTTL(op fsm.Op, s *fsm.State) bool {
	a, ok := op.(*fsm.Acquire)
	return ok && a.Replace && s.Level() >= fsm.Level3
}

// locksProtect: nothing changes under a held lock without its token. In mode write, older tokens may still
// write, but the store itself neither writes nor ends a value with a TTL there.
func (w *witness) locksProtect(h *history, op fsm.Op, changes []fsm.Change) {
	a, _ := op.(*fsm.Acquire)
	for _, c := range changes {
		if op.Kind() == fsm.KindKeepRecords && fsm.IsCanaryRecord(c.Key) { // no lock may hold up a canary
			continue
		}
		v := c.Value
		byStore := v.Reason == "the lease has ended" || a != nil
		for token, t := range w.tokens {
			held := covers(t.resource, c.Key) && t.from < v.Revision && (t.until == 0 || v.Revision < t.until)
			wasTTL := a != nil && a.Replace && t.key == t.resource && t.until == v.Revision+1 // at level 2
			if held && v.Token != token && (t.mode == fsm.ModeIssue || byStore) && !wasTTL {
				h.fatalf("%s changes with token %d while token %d holds %s", c.Key, v.Token, token, t.resource)
			}
		}
	}
}

// keysFollowTTLs: a key with a TTL stays until its time is over, and then goes as soon as no lock covers it. Only
// the token of its newest put writes it, and only so long. It returns the revisions that it has checked.
func (w *witness) keysFollowTTLs(h *history, op fsm.Op, changes []fsm.Change, before, after *fsm.State, d fsm.Decision) (revisions []uint64) {
	clockMs, applied := after.ClockMs(), d.Outcome == fsm.OutcomeApplied
	for key, t := range w.ttls {
		for _, lock := range w.tokens {
			if covers(lock.resource, key) && (lock.until == 0 || lock.until > before.Revision()) {
				t.graceMs = clockMs + 1_000
			}
		}
		if applied && d.Token == t.token && (d.Code == fsm.Released || d.Code == fsm.Revoked) {
			t.released, t.deadlineMs = true, clockMs
		} else if applied && d.Token == t.token && d.Code == fsm.Renewed {
			t.deadlineMs = d.DeadlineMs
		}
		w.ttls[key] = t
	}
	isPut := applied && isPutWithTTL(op, before)
	for _, c := range changes {
		t, v := w.ttls[c.Key], c.Value
		switch ends := v.Reason == "the lease has ended"; {
		case isPut && v.Revision == d.Revision:
			if !bytes.Equal(v.Data, op.(*fsm.Acquire).Put.Value) || v.Token <= before.Token() || !v.Leased {
				h.fatalf("a put with a TTL writes %+v", v)
			}
			w.notePutWithTTL(h, after, d)
			isPut = false
		case t.token == 0:
			continue
		case v.Token != t.token:
			t.replaced = true
			w.ttls[c.Key] = t
			continue
		case ends && (t.replaced || clockMs < t.deadlineMs):
			h.fatalf("%s is deleted at %d, but its TTL is %+v", c.Key, clockMs, t)
		case !ends && (t.released || !t.mayLive(clockMs) || !v.Leased):
			h.fatalf("%s is written at %d with the token of the TTL %+v", c.Key, clockMs, t)
		}
		revisions = append(revisions, v.Revision)
	}
	if isPut { // a refresh
		if op.(*fsm.Acquire).Put.If.Revision != 0 && before.Level() >= fsm.Level4 {
			h.fatalf("%s keeps its revision, so the same condition can pass again", d.Resource)
		}
		if t, e := w.ttls[d.Resource], after.Entry(d.Resource); !t.mayLive(clockMs) || !bytes.Equal(e.Now.Data, op.(*fsm.Acquire).Put.Value) {
			h.fatalf("a refresh keeps %+v, with the TTL %+v", e.Now, t)
		}
		w.notePutWithTTL(h, after, d)
	}
	if op.Kind() == fsm.KindAdvanceTokens { // it leaves what has expired to the next entry
		return revisions
	}
	for key, t := range w.ttls {
		if e := after.Entry(key); !t.replaced && !t.mayLive(clockMs) && e != nil && !e.Now.Deleted {
			h.fatalf("%s outlives its TTL %+v", key, t)
		}
	}
	return revisions
}

// notePutWithTTL remembers the put that d has applied. It may shut out only the holders whose leases have lapsed.
func (w *witness) notePutWithTTL(h *history, after *fsm.State, d fsm.Decision) {
	t := w.ttls[d.Resource]
	if t.deadlineMs = d.DeadlineMs; d.Token == t.token {
		w.ttls[d.Resource] = t
		return
	}
	if d.Token < t.token || w.tokens[d.Token] != nil {
		h.fatalf("token %d is issued again", d.Token)
	}
	w.ttls[d.Resource], w.last = ttl{token: d.Token, before: t.token, deadlineMs: d.DeadlineMs}, max(w.last, d.Token)
	for f := range after.Fences("", "") {
		if f.MaxToken != d.Token || f.Enforced.Cause != fsm.CauseIssue {
			continue
		}
		lapsed := func(token uint64) bool {
			return w.tokens[token].resource == f.Resource && w.tokens[token].mayStillWork(after.ClockMs())
		}
		if !covers(f.Resource, d.Resource) || !slices.ContainsFunc(w.known(), lapsed) {
			h.fatalf("a put with a TTL of %s shuts out the tokens of %s", d.Resource, f.Resource)
		}
		w.refuseBelow(f.Resource, d.Token, &issued{holder: d.Holder})
		for key, newest := range w.newest {
			newest.byTTL = newest.byTTL || newest.token == d.Token
			w.newest[key] = newest
		}
	}
}

// noteConversion holds a key from level 2 to the promises of a TTL, if event says that it has lost its lock.
func (w *witness) noteConversion(event *fsm.Decision, before *fsm.State) {
	if event.Reason == convertedReason {
		delete(w.tokens, event.Token)
		w.ttls[event.Resource] = ttl{token: event.Token, deadlineMs: before.Fence(event.Resource).Lock.DeadlineMs}
	}
}

// restoreEndsTTLs: no key that expires comes back with a backup, because nothing would delete it.
func (w *witness) restoreEndsTTLs(h *history, after *fsm.State) {
	for key, t := range w.ttls {
		t.replaced = true
		w.ttls[key] = t
	}
	for e := range after.Entries("", "") {
		if e.Now.Leased && !e.Now.Deleted {
			h.fatalf("%s has a leased value after a restore", e.Key)
		}
	}
}

// ttlsShutOut tries late writes on each key that has had a TTL. None passes with an older token, even that of a
// prefix, or with the token of a TTL that has ended.
func (w *witness) ttlsShutOut(h *history, at fsm.Position, s *fsm.State) {
	for key, t := range w.ttls {
		late := slices.DeleteFunc(append(w.known(), t.before), func(token uint64) bool {
			return token == 0 || token > t.token || token != t.before && !covers(w.tokens[token].resource, key)
		})
		if t.released || !t.mayLive(s.ClockMs()) {
			late = append(late, t.token)
		}
		for _, token := range late {
			if d := try(s, at, &fsm.Put{Key: key, Token: token}); !refusesToken(d.Code) {
				h.fatalf("token %d gets %s on %s after the TTL %+v", token, d.Code, key, t)
			}
		}
	}
}
