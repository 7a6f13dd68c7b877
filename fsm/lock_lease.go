package fsm

import "slices"

// refuseNotHolder refuses a request of somebody who does not hold the lock, and says who does. f
// may be nil.
func (d *draft) refuseNotHolder(f *Fence) *Decision {
	refusal := d.refuse(NotHolder)
	if f == nil {
		return refusal
	}
	refusal.MaxToken, refusal.Issued = f.MaxToken, f.Issued
	if f.Lock != nil {
		refusal.Holder, refusal.RemainingMs = f.Lock.Holder, remaining(f.Lock.DeadlineMs, d.s.clockMs)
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
	lock, revision := f.Lock, d.nextRevision()
	d.unlock(f, false, TokenLifeMs)
	d.addEffectEvent(Decision{
		Op: KindAcquire, Code: Expired, Resource: resource, Revision: revision,
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued,
		Holder: lock.Holder, TTLMs: lock.TTLMs, DeadlineMs: lock.DeadlineMs, Mode: lock.Mode,
	})
}

// unlock removes the lock from f and returns the new fence, which is kept for at least keepMs. If
// the lock was not released and had no key, its token may write for another TokenLifeMs. The caller
// has taken the revision of this change.
func (d *draft) unlock(f *Fence, released bool, keepMs int64) *Fence {
	acquire := d.s.acquireOf(f)
	d.s.removeAbsence(acquire)
	d.s.slotChoices.remove(acquire)
	released = d.deleteLeaseKey(acquire, f.Lock, !released) || released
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
