package fsm

import (
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Put writes a value.
type Put struct {
	Key         string
	Value       []byte
	ContentType string
	If          Condition
	Token       uint64 // 0 for none
	Sequence    uint64 // 0 for none; needs a token
	Schema      uint64 // revision of the schema that the value was checked against, 0 for none

	// ValueKind says what the value is in the document of its tree, and needs Level3. If it is empty, the key keeps
	// what it can of its kind, see State.Stored. The fingerprint leaves it out, because a node may add it, and the
	// level may rise before a resend.
	ValueKind string
}

// Kind returns KindPut.
func (*Put) Kind() Kind { return KindPut }

func (op *Put) traits() traits {
	if op.ValueKind != "" {
		return writing(Level3, op.Key, op)
	}
	return writing(Level1, op.Key, op)
}

func (op *Put) needs(_ *Request, to []Need) []Need { return append(to, Need{RightWrite, op.Key}) }

func (op *Put) validate() error { return validateWrite(op) }

func (op *Put) encode(e *codec.Encoder) {
	if op.encodeLevel1(e); op.ValueKind != "" {
		e.String(op.ValueKind)
	}
}

func (op *Put) encodeLevel1(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
	e.Uint(op.Token)
	e.Uint(op.Sequence)
	e.String(op.ContentType)
	e.Blob(op.Value)
	e.Uint(op.Schema)
}

func (op *Put) decode(d *codec.Decoder) {
	if op.decodeLevel1(d); d.More() {
		op.decodeKind(d)
	}
}

func (op *Put) decodeKind(d *codec.Decoder) {
	if op.ValueKind = d.String(maxBlob); op.ValueKind == "" {
		d.Fail(codec.ErrCanonical)
	}
}

func (op *Put) decodeLevel1(d *codec.Decoder) {
	*op = Put{
		Key: d.String(maxBlob), If: decodeCondition(d), Token: d.Uint(), Sequence: d.Uint(),
		ContentType: d.String(maxBlob), Value: d.Blob(maxBlob), Schema: d.Uint(),
	}
}

func (op *Put) fingerprint(e *codec.Encoder) {
	op.fingerprintUpToValue(e)
	e.Bytes = append(e.Bytes, op.Value...)
}

// fingerprintUpToValue leaves out the bytes of the value, which come last.
func (op *Put) fingerprintUpToValue(e *codec.Encoder) {
	e.String(op.Key)
	encodeCondition(e, op.If)
	e.String(op.ContentType)
	e.Uint(uint64(len(op.Value)))
}

// KindAfter returns the Attributes.Kind that the value gets if it keeps no type, see State.Stored. old is the entry
// of its key, or nil. A put without a kind says nothing about the name of the key, so that part stays.
func (op *Put) KindAfter(old *Entry) string {
	if op.ValueKind != "" || old == nil {
		return op.ValueKind
	}
	return document.NamesOf(old.Now.Kind)
}

func (op *Put) apply(b *Batch) Decision { return b.write(op) }
