package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Touch enforces a token on its resource without writing a value.
type Touch struct {
	Resource string
	Token    uint64
}

// Kind returns KindTouch.
func (*Touch) Kind() Kind { return KindTouch }

func (op *Touch) traits() traits { return byClient(Level1, op.Resource) }

func (op *Touch) needs(_ *Request, to []Need) []Need { return append(to, Need{RightLock, op.Resource}) }

func (op *Touch) validate() error { return validateToken(op.Resource, op.Token) }

func (op *Touch) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.Uint(op.Token)
}

func (op *Touch) decode(d *codec.Decoder) { *op = Touch{Resource: d.String(maxBlob), Token: d.Uint()} }

func (op *Touch) fingerprint(e *codec.Encoder) { e.String(op.Resource) }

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
