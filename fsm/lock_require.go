package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Require makes a resource refuse writes without a token from now on, even if it is not fenced.
type Require struct{ Resource string }

// Kind returns KindRequire.
func (*Require) Kind() Kind { return KindRequire }

func (op *Require) traits() traits { return byClient(Level1, op.Resource) }

func (op *Require) needs(_ *Request, to []Need) []Need {
	return append(to, Need{RightAdmin, op.Resource})
}

func (op *Require) validate() error { return validateResource("resource", op.Resource) }

func (op *Require) encode(e *codec.Encoder) { e.String(op.Resource) }

func (op *Require) decode(d *codec.Decoder) { *op = Require{Resource: d.String(maxBlob)} }

func (op *Require) fingerprint(e *codec.Encoder) { op.encode(e) }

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
		if refusal := b.checkLockQuota(op.Resource); refusal != nil {
			return *refusal
		}
		b.s.markRequired(op.Resource)
		b.s.chargeLocks(op.Resource, RequiredSize(op.Resource))
	}
	d := Decision{Op: KindRequire, Outcome: OutcomeApplied, Code: Required, Resource: op.Resource, Revision: b.nextRevision()}
	if f := b.s.Fence(op.Resource); f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	b.recordLockDecision(d)
	b.addRequestEvent(d)
	return d
}

// RequiresToken reports whether a Require covers key.
func (s *State) RequiresToken(key string) bool { return s.tokenRules(key).required }
