package fsm

import "slices"

// checkLockLimits refuses to give w its lock if that would be one too many.
func (d *draft) checkLockLimits(w *Waiter) *Decision {
	if refusal := d.checkNumbersLeft(); refusal != nil {
		return refusal
	}
	if d.s.locked.Len() >= MaxLocks {
		return d.refuseLimit("locks", MaxLocks)
	}
	if limits := AccessOf(d.s).LimitsOf(w.Principal); d.s.locksOf.get(w.Principal) >= limits.Locks {
		return d.refuseLimit("principalLocks", limits.Locks)
	}
	return nil
}

// checkAcquireSize refuses a new acquire for resource if the store has no space for it. key and choice
// may be nil. freed is how many bytes the grant frees.
func (d *draft) checkAcquireSize(resource string, w *Waiter, key *LeaseKey, choice *SlotChoice, freed int64) *Decision {
	growth, limit := w.Size()-freed, d.s.lockSizeLimit(resource)
	if choice != nil {
		growth += choice.Size()
	}
	if key != nil {
		growth += key.Size()
	}
	if key != nil && d.s.level < Level3 { // its value may not use the space that is reserved for locks
		limit = d.s.settings.MaxSize
	}
	return d.checkStoreSize(growth, limit)
}

// grantLock gives w the next token and the lock of resource, which is w.Resource or one of its slots.
func (d *draft) grantLock(w *Waiter, resource string, continuity bool) Decision {
	next := Fence{Resource: resource}
	if f := d.s.Fence(resource); f != nil {
		next = *f
	}
	for r := range covering(resource) {
		// If this fence were forgotten before that of a covering prefix, an older token of the
		// prefix could write here again.
		if f := d.s.storedFence(r); f != nil {
			next.KeptUntilMs = max(next.KeptUntilMs, f.KeptUntilMs)
		}
	}
	d.s.token++
	token, revision := d.s.token, d.nextRevision()
	d.activity.TokensIssued++
	next.Issued = token
	next.Tokens = append(next.validTokens(d.s.clockMs), IssuedToken{
		Token: token, Holder: w.Holder, Principal: w.Principal, Delegates: w.Delegates,
	})
	d.enforceOnGrant(&next, w.Mode, revision)
	next.Lock = &Lock{
		Holder: w.Holder, LeaseID: w.LeaseID, RequestID: w.RequestID, Fingerprint: w.Fingerprint,
		Revision: revision, Token: token, Mode: w.Mode, Continuity: continuity,
		TTLMs: w.TTLMs, DeadlineMs: d.s.clockMs + w.TTLMs, GrantedMs: d.s.clockMs, WallMs: d.wallMs,
	}
	d.setFence(&next)
	d.noteIssuedUnder(resource, token)
	d.s.addRecord(*next.lockRecord(w.Resource))
	if c := d.s.slotChoices.get(w.wait()); c != nil {
		d.s.slotChoices.set(&SlotChoice{Wait: c.Wait, Slots: c.Slots, Granted: resource})
	}
	if k := d.s.leaseKeys.get(w.wait()); k != nil {
		d.grantLeaseKey(k, &next, w.Order != 0)
	}
	return grantDecision(&next, OutcomeApplied, d.s.clockMs)
}

// validTokens returns a copy of Tokens without those that may not write any more. Otherwise a lock
// that is taken again and again would fill the store.
func (f *Fence) validTokens(clockMs int64) []IssuedToken {
	return slices.DeleteFunc(slices.Clone(f.Tokens), func(t IssuedToken) bool { return !t.valid(clockMs) })
}

// invalidTokensSize returns how many bytes a grant frees, because it drops the tokens that may not
// write any more. f may be nil.
func (f *Fence) invalidTokensSize(clockMs int64) int64 {
	if f == nil {
		return 0
	}
	n := int64(0)
	for _, t := range f.Tokens {
		if !t.valid(clockMs) {
			n += t.size()
		}
	}
	return n
}

// enforceOnGrant raises maxToken to the new token in mode issue. In mode write, older tokens stay
// valid until the new holder writes. Only if there would be more than MaxValidTokens, the oldest
// is refused from now on.
func (d *draft) enforceOnGrant(f *Fence, mode Mode, revision uint64) {
	newest := f.Tokens[len(f.Tokens)-1]
	e := d.newEnforcement(f.Resource, newest.Token, newest.Holder, CauseIssue, revision)
	if mode == ModeWrite {
		if len(f.Tokens) <= MaxValidTokens {
			return
		}
		oldest := f.Tokens[len(f.Tokens)-MaxValidTokens]
		e = d.newEnforcement(f.Resource, oldest.Token, oldest.Holder, CauseDisplace, revision)
	}
	f.enforce(&e)
}

// noteIssuedUnder notes a new token at the fences of all prefixes of its resource.
func (d *draft) noteIssuedUnder(resource string, token uint64) {
	for r := range covering(resource) {
		if f := d.s.storedFence(r); f != nil && r != resource {
			next := *f
			next.IssuedUnder = token
			d.setFence(&next)
		}
	}
}
