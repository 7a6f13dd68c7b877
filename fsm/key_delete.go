package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Delete removes a key. Its history is kept for DeletedKeptMs.
type Delete struct {
	Key      string
	If       Condition
	Token    uint64
	Sequence uint64
}

// Kind returns KindDelete.
func (*Delete) Kind() Kind { return KindDelete }

func (op *Delete) traits() traits { return writing(Level1, op.Key, op) }

func (op *Delete) needs(_ *Request, to []Need) []Need { return append(to, Need{RightWrite, op.Key}) }

func (op *Delete) validate() error { return validateWrite(op) }

func (op *Delete) encode(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
	e.Uint(op.Token)
	e.Uint(op.Sequence)
}

func (op *Delete) decode(d *codec.Decoder) {
	*op = Delete{Key: d.String(maxBlob), If: decodeCondition(d), Token: d.Uint(), Sequence: d.Uint()}
}

func (op *Delete) fingerprint(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
}

func (op *Delete) apply(b *Batch) Decision { return b.write(op) }
