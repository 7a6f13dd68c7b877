package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// AdvanceTokens makes all later tokens higher than a number. A leader proposes it if its log may come from
// an old copy of a disk, which does not know the newest tokens. Unlike a restore, it ends no lock and
// refuses no token, because the restart may as well have been an ordinary one.
type AdvanceTokens struct{ Above uint64 }

// Kind returns KindAdvanceTokens.
func (*AdvanceTokens) Kind() Kind { return KindAdvanceTokens }

func (*AdvanceTokens) traits() traits { return byCluster(Level2) }

func (*AdvanceTokens) needs(_ *Request, to []Need) []Need { return to }

func (op *AdvanceTokens) validate() error {
	if op.Above > maxRestoredNumber {
		return invalid("above", "must be at most %d", uint64(maxRestoredNumber))
	}
	return nil
}

func (op *AdvanceTokens) encode(e *codec.Encoder) { e.Uint(op.Above) }

func (op *AdvanceTokens) decode(d *codec.Decoder) { *op = AdvanceTokens{Above: d.Uint()} }

func (*AdvanceTokens) fingerprint(e *codec.Encoder) { e.String("") }

func (op *AdvanceTokens) apply(b *Batch) Decision {
	b.s.token = max(b.s.token, op.Above)
	return b.applied(Recorded)
}
