package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Renew moves the deadline of a lease.
type Renew struct {
	Resource string
	LeaseID  string
	TTLMs    int64 // 0 for the same as before
}

// Kind returns KindRenew.
func (*Renew) Kind() Kind { return KindRenew }

func (op *Renew) traits() traits { return byClient(Level1, op.Resource) }

func (op *Renew) needs(_ *Request, to []Need) []Need { return append(to, Need{RightLock, op.Resource}) }

func (op *Renew) validate() error {
	if op.TTLMs != 0 {
		if err := ValidateTTL(op.TTLMs, MaxTTLMs); err != nil {
			return err
		}
	}
	return validateLease(op.Resource, op.LeaseID)
}

func (op *Renew) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.LeaseID)
	e.Int(op.TTLMs)
}

func (op *Renew) decode(d *codec.Decoder) {
	*op = Renew{Resource: d.String(maxBlob), LeaseID: d.String(maxBlob), TTLMs: d.Int()}
}

func (op *Renew) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply moves a lease's deadline, but never back: a late copy of an old renewal must not shorten
// what a newer one was promised.
func (op *Renew) apply(b *Batch) Decision {
	slot, locked := b.s.locked.Get(op.Resource)
	if !locked || b.s.leases.get(slot).fence.Lock.LeaseID != op.LeaseID {
		if l := b.s.lifetimeOf(op.Resource, op.LeaseID); l != nil {
			return b.renewLifetime(l, op.TTLMs)
		}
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
	if l.renewID == "" && !b.s.leaseKeys.isEmpty() {
		if refusal := b.confirmGrant(l.view(nil)); refusal != nil {
			return *refusal
		}
	}
	l = b.s.leases.edit(slot) // Apply calls reindex, once for the whole entry
	if op.TTLMs != 0 {
		l.ttlMs = op.TTLMs
	}
	l.deadlineMs = max(l.deadlineMs, b.s.clockMs+l.ttlMs)
	l.renewID, l.renewTTLMs, l.renewDeadlineMs = b.id, l.ttlMs, l.deadlineMs
	b.nextRevision()
	d := b.renewalDecision(l, OutcomeApplied)
	if b.s.ttlLocks > 0 && b.s.level >= Level4 && b.s.isReplaceable(l.fence, op.Resource) {
		b.convertTTL(l.view(nil))
	}
	return d
}

// renewalDecision returns the decision on the newest renewal of l.
func (d *draft) renewalDecision(l *lease, outcome Outcome) Decision {
	f, lock := l.fence, l.fence.Lock
	return Decision{
		Outcome: outcome, Code: Renewed, Revision: d.s.revision,
		Token: lock.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: lock.Holder, LeaseID: lock.LeaseID, TTLMs: l.renewTTLMs,
		DeadlineMs: l.renewDeadlineMs, RemainingMs: remaining(l.renewDeadlineMs, d.s.clockMs), Mode: lock.Mode,
	}
}
