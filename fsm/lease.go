package fsm

import "slices"

// apply moves a lease's deadline, but never back: a late copy of an old renewal must not shorten
// what a newer one was promised.
func (op *Renew) apply(b *Batch) Decision {
	slot, locked := b.s.locked.Get(op.Resource)
	if !locked || b.s.leases.get(slot).fence.Lock.LeaseID != op.LeaseID {
		return *b.refuseNotHolder(b.s.Fence(op.Resource))
	}
	l := b.s.leases.get(slot)
	if refusal := b.checkLeaseOwner(l.fence); refusal != nil {
		return *refusal
	}
	if b.id == l.renewID {
		return b.renewalDecision(l, OutcomeReplayed)
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	l = b.s.leases.edit(slot) // Apply calls reindex, once for the whole entry
	if op.TTLMs != 0 {
		l.ttlMs = op.TTLMs
	}
	l.deadlineMs = max(l.deadlineMs, b.s.clockMs+l.ttlMs)
	l.renewID, l.renewTTLMs, l.renewDeadlineMs = b.id, l.ttlMs, l.deadlineMs
	b.nextRevision()
	return b.renewalDecision(l, OutcomeApplied)
}

// renewalDecision returns the decision on the newest renewal of l.
func (d *draft) renewalDecision(l *lease, outcome Outcome) Decision {
	f, lock := l.fence, l.fence.Lock
	return Decision{
		Outcome: outcome, Code: Renewed, Revision: d.s.revision,
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: lock.Holder, LeaseID: lock.LeaseID, TTLMs: l.renewTTLMs,
		DeadlineMs: l.renewDeadlineMs, RemainingMs: l.renewDeadlineMs - d.s.clockMs, Mode: lock.Mode,
	}
}

// refuseNotHolder refuses a request of somebody who does not hold the lock, and says who does. f
// may be nil.
func (d *draft) refuseNotHolder(f *Fence) *Decision {
	refusal := d.refuse(NotHolder)
	if f == nil {
		return refusal
	}
	refusal.MaxToken, refusal.Issued = f.MaxToken, f.Issued
	if f.Lock != nil {
		refusal.Holder, refusal.RemainingMs = f.Lock.Holder, f.Lock.DeadlineMs-d.s.clockMs
	}
	return refusal
}

// checkLeaseOwner refuses to renew or release the lock of somebody else, even with the lease ID.
func (b *Batch) checkLeaseOwner(f *Fence) *Decision {
	if !b.s.accessOn { // saves loading the token
		return nil
	}
	code := b.checkTokenOwner(f.lockToken(), f.Resource)
	if code == "" {
		return nil
	}
	refusal := b.refuseNotHolder(b.s.Fence(f.Resource))
	refusal.Code, refusal.Token = code, f.Lock.Token
	return refusal
}

// apply ends the lease and retires its token. It takes the lease ID, because anybody can know the
// holder's name.
func (op *Release) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	f := b.s.Fence(op.Resource)
	if f == nil || f.Lock == nil || f.Lock.LeaseID != op.LeaseID {
		return *b.refuseNotHolder(f)
	}
	if refusal := b.checkLeaseOwner(f); refusal != nil {
		return *refusal
	}
	d := b.release(f)
	b.recordLockDecision(d)
	b.addRequestEvent(d)
	b.serveQueues(op.Resource)
	return d
}

// release ends the lease of f and retires its token. The caller adds the event it returns, and serves
// the waiters.
func (d *draft) release(f *Fence) Decision {
	lock := f.Lock
	d.unlock(f, true, ReleasedFenceMs)
	return Decision{
		Op: KindRelease, Outcome: OutcomeApplied, Code: Released, Resource: f.Resource, Revision: d.nextRevision(),
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: lock.Holder, Mode: lock.Mode,
	}
}

// leaseIsOver ends a lease whose time is over. Its token stays valid until somebody else takes
// the lock, because so far the holder is only slow.
func (d *draft) leaseIsOver(resource string) {
	d.activity.LeasesExpired++
	d.endLease(resource)
	d.serveQueues(resource)
}

// endLease is leaseIsOver without the grants that follow.
func (d *draft) endLease(resource string) {
	f := d.s.Fence(resource)
	lock := f.Lock
	d.unlock(f, false, TokenLifeMs)
	d.addEffectEvent(Decision{
		Op: KindAcquire, Code: Expired, Resource: resource, Revision: d.nextRevision(),
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued,
		Holder: lock.Holder, TTLMs: lock.TTLMs, DeadlineMs: lock.DeadlineMs, Mode: lock.Mode,
	})
}

// unlock removes the lock from f and returns the new fence, which is kept for at least keepMs. If
// the lock was not released, its token may write for another TokenLifeMs.
func (d *draft) unlock(f *Fence, released bool, keepMs int64) *Fence {
	d.s.removeAbsence(Wait{f.Resource, f.Lock.RequestID})
	next := *f
	next.Lock = nil
	next.KeptUntilMs = max(f.KeptUntilMs, d.s.clockMs+keepMs)
	next.Tokens = slices.Clone(f.Tokens)
	for i := range next.Tokens {
		if next.Tokens[i].Token == f.Lock.Token {
			next.Tokens[i].Released = released
			next.Tokens[i].EndMs = d.s.clockMs + TokenLifeMs
		}
	}
	d.setFence(&next)
	return &next
}
