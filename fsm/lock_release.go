package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Release ends a lease and retires its token.
type Release struct {
	Resource string
	LeaseID  string
}

// Kind returns KindRelease.
func (*Release) Kind() Kind { return KindRelease }

func (op *Release) traits() traits { return byClient(Level1, op.Resource) }

func (op *Release) needs(_ *Request, to []Need) []Need {
	return append(to, Need{RightLock, op.Resource})
}

func (op *Release) validate() error { return validateLease(op.Resource, op.LeaseID) }

func (op *Release) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.LeaseID)
}

func (op *Release) decode(d *codec.Decoder) {
	*op = Release{Resource: d.String(maxBlob), LeaseID: d.String(maxBlob)}
}

func (op *Release) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply ends the lease and retires its token. It takes the lease ID, because anybody can know the
// holder's name.
func (op *Release) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	if l := b.s.lifetimeOf(op.Resource, op.LeaseID); l != nil {
		return b.releaseLifetime(l)
	}
	f := b.s.Fence(op.Resource)
	if f == nil || f.Lock == nil || f.Lock.LeaseID != op.LeaseID {
		refusal := b.refuseNotHolder(f)
		if b.id != "" && b.mayBeForgotten() { // an earlier copy may have ended the lease
			refusal.Horizon = b.s.HorizonOf(op.Resource, b.id)
		}
		return *refusal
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
	lock, revision := f.Lock, d.nextRevision()
	d.unlock(f, true, ReleasedFenceMs)
	return Decision{
		Op: KindRelease, Outcome: OutcomeApplied, Code: Released, Resource: f.Resource, Revision: revision,
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: lock.Holder, Mode: lock.Mode,
	}
}
