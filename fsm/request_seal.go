package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Seal makes sure that a request never takes effect, unless it already has. The command carries the
// ID of that request, and Scope is the key or resource that it was about.
type Seal struct{ Scope string }

// Kind returns KindSeal.
func (*Seal) Kind() Kind { return KindSeal }

func (op *Seal) traits() traits { return byClient(Level1, op.Scope) }

func (op *Seal) needs(_ *Request, to []Need) []Need {
	// For a request of the caller. apply checks whose it is.
	return append(to, Need{RightWrite | RightLock | RightAdmin, op.Scope})
}

func (op *Seal) validate() error { return validateResource("resource", op.Scope) }

func (op *Seal) encode(e *codec.Encoder) { e.String(op.Scope) }

func (op *Seal) decode(d *codec.Decoder) { *op = Seal{Scope: d.String(maxBlob)} }

func (op *Seal) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply makes sure that the request never takes effect, or says that it already has. An acquire
// that waits leaves its queue. Only an administrator may seal the known request of somebody else.
func (op *Seal) apply(b *Batch) Decision {
	if r := b.s.Record(op.Scope, b.id); r != nil {
		if !r.isSealed() && !b.mayActFor(r.Principal, op.Scope) {
			return *b.refuseNotAdmin(op.Scope)
		}
		d := r.replay()
		d.Outcome = OutcomeReplayed
		return d
	}
	w := b.s.Waiter(op.Scope, b.id)
	if w != nil && !b.mayActFor(w.Principal, op.Scope) {
		return *b.refuseNotAdmin(op.Scope)
	}
	if w == nil && b.cmd.Request.HasBase && b.mayBeForgotten() {
		return *b.refuseExpired()
	}
	if refusal := b.checkRecordShare(); w == nil && refusal != nil {
		b.findOutcome(refusal)
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	if w != nil {
		b.withdrawWaiter(w)
	}
	d := Decision{Op: KindSeal, Outcome: OutcomeApplied, Code: Sealed, Resource: op.Scope, Revision: b.nextRevision()}
	record := Record{Verdict: VerdictSealed, Revision: d.Revision}
	if w == nil && !b.cmd.Request.HasBase && b.s.HorizonOf(op.Scope, b.id) > 0 {
		record.Verdict = VerdictSealedLate // an earlier copy may have been forgotten
	}
	d.Horizon = record.horizon()
	b.recordRequest(record)
	b.addRequestEvent(d)
	return d
}
