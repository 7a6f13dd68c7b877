package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Revoke frees a resource and refuses every token issued for it so far.
type Revoke struct {
	Resource string
	Token    uint64 // with HasToken: revoke only if this is the newest token issued for Resource
	HasToken bool
}

// Kind returns KindRevoke.
func (*Revoke) Kind() Kind { return KindRevoke }

func (op *Revoke) traits() traits { return byClient(Level1, op.Resource) }

func (op *Revoke) needs(_ *Request, to []Need) []Need {
	return append(to, Need{RightAdmin, op.Resource})
}

func (op *Revoke) validate() error {
	if op.Token > MaxNumber {
		return invalid("token", "is above %d", uint64(MaxNumber))
	}
	return validateResource("resource", op.Resource)
}

func (op *Revoke) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.Uint(op.Token)
	e.Bool(op.HasToken)
}

func (op *Revoke) decode(d *codec.Decoder) {
	*op = Revoke{Resource: d.String(maxBlob), Token: d.Uint(), HasToken: d.Bool()}
}

func (op *Revoke) fingerprint(e *codec.Encoder) { e.String(op.Resource) }

// apply frees the resource and refuses every token that was issued for it so far.
func (op *Revoke) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	f := b.s.Fence(op.Resource)
	if l := b.s.Lifetime(op.Resource); l != nil && (f == nil || f.Issued <= l.Token) { // equal only after convertTTL
		return b.revokeLifetime(l, op)
	}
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
