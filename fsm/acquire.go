package fsm

import "slices"

// apply grants the lock, lets the request wait for it, or says who has it.
func (op *Acquire) apply(b *Batch) Decision {
	f := b.s.Fence(op.Resource)
	if f != nil && f.Lock != nil && f.Lock.RequestID == b.id {
		return b.replayGrant(f)
	}
	if w := b.s.Waiter(op.Resource, b.id); w != nil && b.isResend(w.Fingerprint) {
		return op.continueWait(b, w)
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil { // it had the lock, and its lease has ended
		return *b.refuseEndedLease(f, record)
	}
	if in, blocked := b.s.findBlocker(op.Resource); blocked {
		if op.WaitMs > 0 {
			return op.joinQueue(b)
		}
		return *b.refuseHeld(in)
	}
	if refusal := op.checkContinuity(b, f); refusal != nil {
		return *refusal
	}
	w := op.waiter(b)
	if refusal := b.checkLockLimits(w, w.Size()-f.invalidTokensSize(b.s.clockMs)); refusal != nil {
		return *refusal
	}
	d := b.grantLock(w, op.IfToken != 0)
	b.addRequestEvent(d)
	return d
}

// waiter returns the acquire as it would wait, without a deadline and a place in the queue.
func (op *Acquire) waiter(b *Batch) *Waiter {
	w := &Waiter{
		Resource: op.Resource, RequestID: b.id, Fingerprint: b.cmd.Request.Fingerprint,
		Holder: op.Holder, LeaseID: op.LeaseID, TTLMs: op.TTLMs, Mode: op.Mode, Delegates: op.Delegates,
	}
	w.setCaller(b)
	return w
}

// setCaller notes who sent the newest copy of the acquire.
func (w *Waiter) setCaller(b *Batch) {
	w.Principal, w.Credential, w.Issued = b.caller.Name, "", 0
	if w.Principal != "" {
		w.Credential, w.Issued = b.cmd.Request.Credential, b.cmd.Request.Issued
	}
}

// replayGrant answers a request with the ID of the acquire that holds the lock.
func (b *Batch) replayGrant(f *Fence) Decision {
	if !b.isResend(f.Lock.Fingerprint) {
		return *b.refuse(RequestMismatch)
	}
	b.s.removeAbsence(Wait{f.Resource, b.id})
	return grantDecision(f, OutcomeReplayed, b.s.clockMs)
}

// grantDecision returns the decision that granted the lock of f, with the time that is left now.
func grantDecision(f *Fence, outcome Outcome, clockMs int64) Decision {
	l := f.Lock
	return Decision{
		Op: KindAcquire, Outcome: outcome, Code: Granted, Resource: f.Resource, Revision: l.Revision,
		Token: l.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: l.Holder, LeaseID: l.LeaseID, TTLMs: l.TTLMs,
		DeadlineMs: l.DeadlineMs, RemainingMs: l.DeadlineMs - clockMs, Mode: l.Mode, Continuity: l.Continuity,
	}
}

// blocker is why a resource cannot be locked now: a lock that is held, or a waiter that came
// earlier.
type blocker struct {
	resource    string
	holder      string
	remainingMs int64
	token       uint64 // 0 for a waiter
}

// findBlocker returns the lock that overlaps resource, or else the first waiter that does. Nobody
// overtakes a waiter. Otherwise a lock on a/ would never be granted while locks on keys under it
// come and go.
func (s *State) findBlocker(resource string) (blocker, bool) {
	if f := s.overlappingLock(resource); f != nil {
		return blocker{f.Resource, f.Lock.Holder, f.Lock.DeadlineMs - s.clockMs, f.Lock.Token}, true
	}
	var first *Waiter
	for w := range s.overlappingWaiters(resource) {
		if first == nil || w.Order < first.Order {
			first = w
		}
	}
	if first == nil {
		return blocker{}, false
	}
	return blocker{resource: first.Resource, holder: first.Holder, remainingMs: first.DeadlineMs - s.clockMs}, true
}

func (d *draft) refuseHeld(in blocker) *Decision {
	refusal := d.refuse(LockHeld)
	refusal.Key, refusal.Holder, refusal.RemainingMs, refusal.Token = in.resource, in.holder, in.remainingMs, in.token
	return refusal
}

// refuseEndedLease answers an acquire that had the lock, as r records, and has lost it since.
func (d *draft) refuseEndedLease(f *Fence, r *Record) *Decision {
	refusal := d.refuseNotHolder(f)
	refusal.Token, refusal.Applied = r.Token, &Applied{Revision: r.Revision, Token: r.Token}
	return refusal
}

// checkContinuity checks IfToken. It refuses if anybody else was issued a token for the resource,
// or for one that overlaps it, since the caller got IfToken.
func (op *Acquire) checkContinuity(b *Batch, f *Fence) *Decision {
	if op.IfToken == 0 {
		return nil
	}
	own, newest := uint64(0), uint64(0)
	if f != nil {
		own, newest = f.Issued, max(f.Issued, f.IssuedUnder)
	}
	rules := b.s.tokenRules(op.Resource)
	for _, over := range rules.fences {
		newest = max(newest, over.Issued)
	}
	if own == op.IfToken && newest == op.IfToken {
		return nil
	}
	refusal := b.refuse(StaleOwner)
	refusal.Token, refusal.MaxToken, refusal.EnforcedBy, refusal.Issued = op.IfToken, rules.enforced, rules.enforcedBy, newest
	return refusal
}

// checkLockLimits refuses to give w its lock if that would exceed a limit. growth is how many bytes
// the lock adds to the store.
func (d *draft) checkLockLimits(w *Waiter, growth int64) *Decision {
	if refusal := d.checkNumbersLeft(); refusal != nil {
		return refusal
	}
	if d.s.locked.Len() >= MaxLocks {
		return d.refuseLimit("locks", MaxLocks)
	}
	if limits := AccessOf(d.s).LimitsOf(w.Principal); d.s.locksOf.get(w.Principal) >= limits.Locks {
		return d.refuseLimit("principalLocks", limits.Locks)
	}
	return d.checkStoreSize(growth, d.s.lockSizeLimit(w.Resource))
}

// grantLock gives w the lock and the next token.
func (d *draft) grantLock(w *Waiter, continuity bool) Decision {
	next := Fence{Resource: w.Resource}
	if f := d.s.Fence(w.Resource); f != nil {
		next = *f
	}
	for r := range covering(w.Resource) {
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
	d.noteIssuedUnder(w.Resource, token)
	d.s.addRecord(*next.lockRecord())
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
