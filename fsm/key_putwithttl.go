package fsm

import (
	"bytes"
	"cmp"
	"slices"
)

// From Level3 on, an acquire with Replace is a put with a TTL. It acts like a lock that is taken, used and
// given up in one step. So it needs no token even on a fenced key, and no waiter is in its way. But it is
// refused under a lock that is held, and it shuts out the holders whose leases have lapsed. From Level8 on,
// it replaces no lasting value under a Require (checkMayExpire).

// putWithTTL decides on a new request.
func (op *Acquire) putWithTTL(b *Batch) Decision {
	if refusal := b.checkRecordPut(op.Resource); refusal != nil {
		return *refusal
	}
	old, lock := b.s.Lifetime(op.Resource), b.s.overlappingLock(op.Resource)
	l := &Lifetime{
		Key: op.Resource, LeaseID: op.LeaseID, TTLMs: op.TTLMs, DeadlineMs: b.s.clockMs + op.TTLMs,
		IssuedToken: IssuedToken{Token: b.s.token + 1, Holder: op.Holder, Principal: b.caller.Name, Delegates: op.Delegates},
	}
	refreshes := b.s.isRefresh(old, l, op.Put)
	if lock != nil && !refreshes && !b.s.isReplaceable(lock, op.Resource) {
		in, _ := b.s.findBlocker(op.Resource)
		return *b.refuseHeld(in)
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	if refusal := b.checkCondition(op.Put); refusal != nil {
		return b.recordRefusal(refusal)
	}
	if refreshes {
		return b.refresh(old, l, lock != nil)
	}
	if refusal := b.checkMayExpire(l.Key); refusal != nil {
		return *refusal
	}
	a := Attributes{ContentType: op.Put.ContentType, Holder: op.Holder, Reason: b.cmd.Request.Reason}
	a.Author, a.Person = b.s.AuthorOf(b.caller.Name, Need{RightWrite, l.Key})
	revision := b.s.revision + 1
	if lock != nil { // of a put with a TTL from before Level3. Its end comes first
		revision++
	}
	e := b.leasedEntry(l.Key, Value{Data: op.Put.Value, Revision: revision, Token: l.Token}, a)
	if refusal := b.checkPutWithTTL(op.Put, old, l, e); refusal != nil {
		return *refusal
	}
	if lock != nil {
		b.s.removeLeaseKey(b.s.acquireOf(lock))
		b.addEffectEvent(b.release(lock))
	}
	b.nextRevision()
	b.issueFor(l)
	b.setEntry(e)
	b.setLifetime(l)
	d := b.recordPutWithTTL(l, revision)
	if lock != nil {
		b.serveQueues(l.Key)
	}
	return d
}

// checkPutWithTTL checks the rules for the value. l and e would replace old, which may be nil.
func (b *Batch) checkPutWithTTL(put *Put, old, l *Lifetime, e *Entry) *Decision {
	if refusal := cmp.Or(b.checkLeasedSchema(put), b.checkValueSize(put)); refusal != nil {
		return refusal
	}
	if old != nil {
		return b.checkGrowth(l.Size()-old.Size(), e)
	}
	return cmp.Or(b.checkLockQuota(l.Key), b.checkGrowth(l.Size(), e))
}

// isRefresh reports whether a put that asks for l says nothing new but the time. old may be nil.
func (s *State) isRefresh(old, l *Lifetime, put *Put) bool {
	if put.If.Revision != 0 && s.level >= Level4 { // a refresh keeps the revision, so a rival would win too
		return false
	}
	if old == nil || old.Holder != l.Holder || old.Principal != l.Principal || !slices.Equal(old.Delegates, l.Delegates) {
		return false
	}
	e, exists := s.entries.Get(l.Key)
	return exists && e.Now.ContentType == put.ContentType && bytes.Equal(e.Now.Data, put.Value)
}

// refresh gives old the time of l, and leaves the value alone. The caller gets a new token only if the old
// one may not write any more, and never under somebody's lock.
//
// Unlike a renewal it is recorded, because a late copy could create the key again.
func (b *Batch) refresh(old, l *Lifetime, locked bool) Decision {
	b.nextRevision()
	l.LeaseID, l.Sequence = cmp.Or(old.LeaseID, l.LeaseID), old.Sequence
	if locked || !old.Released && old.Token >= b.s.tokenRules(l.Key).enforced {
		l.IssuedToken = old.IssuedToken
	} else {
		b.issueFor(l)
	}
	b.setLifetime(l)
	return b.recordPutWithTTL(l, b.s.Entry(l.Key).Now.Revision)
}

// issueFor issues the token of l, which is the next one. The key will leave no fence, so the older tokens
// that could write it are refused on their whole resources. That of a shared lock stays valid.
func (d *draft) issueFor(l *Lifetime) {
	d.s.token++
	d.activity.TokensIssued++
	for _, f := range d.s.tokenRules(l.Key).fences {
		next := *f
		next.IssuedUnder = l.Token
		if len(f.validTokens(d.s.clockMs)) > 0 && !d.s.isShared(f) {
			next.enforce(new(d.newEnforcement(f.Resource, l.Token, l.Holder, CauseIssue, d.s.revision)))
		}
		d.setFence(&next)
	}
}

// recordPutWithTTL records the request, and returns the decision. That names the revision of the value,
// because callers use it in conditions.
func (b *Batch) recordPutWithTTL(l *Lifetime, valueRevision uint64) Decision {
	b.recordRequest(Record{
		Verdict: VerdictApplied, Revision: b.s.revision, Token: l.Token,
		More: &RecordMore{Holder: l.Holder, Current: valueRevision},
	})
	return l.decision(Granted, valueRevision, b.s.clockMs)
}

// replayPutWithTTL answers a resend at any level. Its caller asked for a write, which took effect. If the
// value has expired or was replaced since, there is no lease left, and so no lease ID.
func (op *Acquire) replayPutWithTTL(s *State, r *Record) Decision {
	d := r.replay()
	d.Revision, d.Current, d.TTLMs = cmp.Or(d.Current, d.Revision), 0, op.TTLMs
	if l := s.Lifetime(op.Resource); l != nil && l.Token == r.Token && l.LeaseID != "" {
		d = l.decision(Granted, d.Revision, s.clockMs)
		d.Outcome = OutcomeReplayed
	} else if f := s.storedFence(op.Resource); f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	return d
}

// isReplaceable reports whether the lock of f, which may be nil, is how Level2 keeps a TTL for key.
func (s *State) isReplaceable(f *Fence, key string) bool {
	if f == nil || f.Resource != key {
		return false
	}
	k := s.LeaseKeyOf(f)
	return k != nil && k.Replace
}
