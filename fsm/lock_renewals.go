package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// MaxRenewals is the most renewals in one log entry. All writes wait while they are applied.
const MaxRenewals = 1_024

// Renewal is one request in Renewals.
type Renewal struct {
	Request Request
	Renew   Renew
}

// JoinRenewals returns the log entry of a Renewals command, without a stamp. It takes the entries
// of 1 to MaxRenewals valid Renew commands.
func JoinRenewals(entries [][]byte) []byte {
	size := sizeHint(&Renewals{})
	for _, entry := range entries {
		size += len(entry) - headerAt
	}
	e := codec.Encoder{Bytes: make([]byte, headerAt, size)}
	e.Bytes[0], e.Bytes[1] = FormatCommand, byte(KindRenewals)
	encodeRequest(&e, Request{})
	e.Uint(uint64(len(entries)))
	for _, entry := range entries {
		e.Bytes = append(e.Bytes, entry[headerAt:]...)
	}
	return e.Bytes
}

// Renewals renews many leases with one log entry. It does exactly what its renewals would do one
// after the other, each with the stamp of the entry, but see Batch.cleaned. Their decisions are in Decision.Each.
type Renewals struct{ Each []Renewal }

// Kind returns KindRenewals.
func (*Renewals) Kind() Kind { return KindRenewals }

func (*Renewals) traits() traits { return byCluster(Level1) }

func (*Renewals) needs(_ *Request, to []Need) []Need {
	return to // each of them has its own caller
}

func (op *Renewals) validate() error {
	if len(op.Each) == 0 || len(op.Each) > MaxRenewals {
		return invalid("renewals", "must be 1 to %d", MaxRenewals)
	}
	for _, one := range op.Each {
		if err := Validate(&Command{Request: one.Request, Op: &one.Renew}); err != nil {
			return err
		}
	}
	return nil
}

func (op *Renewals) encode(e *codec.Encoder) {
	e.Uint(uint64(len(op.Each)))
	for i := range op.Each {
		encodeRequest(e, op.Each[i].Request)
		op.Each[i].Renew.encode(e)
	}
}

func (op *Renewals) decode(d *codec.Decoder) {
	op.Each = op.Each[:0] // a Decoder reuses the memory
	for n := d.Count(maxBlob); len(op.Each) < n && d.Err() == nil; {
		op.Each = append(op.Each, Renewal{Request: decodeRequest(d)})
		op.Each[len(op.Each)-1].Renew.decode(d)
	}
}

func (*Renewals) fingerprint(e *codec.Encoder) { e.String("") }

// apply runs all steps of a command for each renewal, including the check of its caller's rights.
func (op *Renewals) apply(b *Batch) Decision {
	var each []Decision
	if !b.OmitEach {
		each = make([]Decision, len(op.Each))
	}
	c := &Command{Stamp: b.cmd.Stamp}
	for i := range op.Each {
		c.Request, c.Op = op.Each[i].Request, &op.Each[i].Renew
		if d := b.run(c); each != nil {
			each[i] = d
		}
	}
	d := b.applied(Renewed)
	d.Op, d.Each = KindRenewals, each
	return d
}
