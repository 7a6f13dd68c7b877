package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Withdraw ends the wait of the acquire with the same request ID. If that has the lock already, it
// keeps it.
type Withdraw struct{ Resource string }

// Kind returns KindWithdraw.
func (*Withdraw) Kind() Kind { return KindWithdraw }

func (op *Withdraw) traits() traits {
	return traits{level: Level1, scope: op.Resource, byCluster: true}
}

func (*Withdraw) needs(_ *Request, to []Need) []Need { return to }

func (op *Withdraw) validate() error { return validateResource("resource", op.Resource) }

func (op *Withdraw) encode(e *codec.Encoder) { e.String(op.Resource) }

func (op *Withdraw) decode(d *codec.Decoder) { *op = Withdraw{Resource: d.String(maxBlob)} }

func (op *Withdraw) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply ends the wait of the request. If it has the lock already, it keeps it.
func (op *Withdraw) apply(b *Batch) Decision {
	d := b.applied(Withdrawn)
	if w := b.s.Waiter(op.Resource, b.id); w != nil {
		d.Revision = b.withdrawWaiter(w)
	}
	return d
}
