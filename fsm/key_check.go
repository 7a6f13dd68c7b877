package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Check is a condition on a key that a transaction does not write. It exists only in a Txn.
type Check struct {
	Key string
	If  Condition
}

// Kind returns KindCheck.
func (*Check) Kind() Kind { return KindCheck }

func (*Check) traits() traits { return byClient(Level1, "") }

func (op *Check) needs(_ *Request, to []Need) []Need { return append(to, Need{RightRead, op.Key}) }

func (op *Check) validate() error { return invalid("op", "a check needs a transaction") }

func (op *Check) encode(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
}

func (op *Check) decode(d *codec.Decoder) {
	*op = Check{Key: d.String(maxBlob), If: decodeCondition(d)}
}

func (op *Check) fingerprint(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
}

// apply is never called: a check exists only in a transaction, and Validate refuses it elsewhere.
func (*Check) apply(*Batch) Decision { panic("fsm: a check outside a transaction") }
