package fsm

// apply frees the resource and refuses every token that was issued for it so far.
func (op *Revoke) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	f := b.s.Fence(op.Resource)
	if f == nil || f.Issued == 0 {
		return *b.refuse(LockNotFound)
	}
	if op.HasToken && op.Token != f.Issued {
		refusal := b.refuseNotHolder(f)
		refusal.Code, refusal.Token = LockChanged, op.Token
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	revision := b.nextRevision()
	d := Decision{
		Op: KindRevoke, Outcome: OutcomeApplied, Code: Revoked, Resource: op.Resource, Revision: revision, Issued: f.Issued,
	}
	lock := f.Lock
	if lock != nil {
		d.Token, d.Holder, d.Mode = lock.Token, lock.Holder, lock.Mode
		f = b.unlock(f, true, TokenLifeMs)
	}
	next := *f
	next.KeptUntilMs = max(next.KeptUntilMs, b.s.clockMs+TokenLifeMs)
	if above := f.Issued + 1; above > f.MaxToken {
		e := b.newEnforcement(op.Resource, above, d.Holder, CauseRevoke, revision)
		e.RequestID = b.id
		next.enforce(&e)
	}
	b.setFence(&next)
	d.MaxToken = next.MaxToken
	b.recordLockDecision(d)
	b.addRequestEvent(d)
	if lock != nil {
		b.serveQueues(op.Resource)
	}
	return d
}

// apply marks a resource so that it never takes a write without a token, even if it was never
// locked. Nothing removes the mark.
func (op *Require) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	if !b.s.IsRequired(op.Resource) {
		if b.s.required.Len() >= MaxRequired {
			return *b.refuseLimit("required", MaxRequired)
		}
		b.s.markRequired(op.Resource)
	}
	d := Decision{Op: KindRequire, Outcome: OutcomeApplied, Code: Required, Resource: op.Resource, Revision: b.nextRevision()}
	if f := b.s.Fence(op.Resource); f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	b.recordLockDecision(d)
	b.addRequestEvent(d)
	return d
}

// apply enforces a token without writing a value. Older tokens are refused from now on.
func (op *Touch) apply(b *Batch) Decision {
	owner, refusal := b.checkToken(op.Resource, op.Token)
	if refusal != nil {
		return *refusal
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil {
		return b.replayWrite(record, owner)
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	revision := b.nextRevision()
	b.enforceToken(owner, revision)
	b.recordRequest(Record{Verdict: VerdictApplied, Revision: revision, Token: op.Token})
	return Decision{
		Outcome: OutcomeApplied, Code: Touched, Revision: revision,
		Token: op.Token, MaxToken: op.Token, Holder: owner.holder,
	}
}
