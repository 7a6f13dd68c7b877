package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Tick moves the cluster clock when there are no other commands, and continues a Sweep.
type Tick struct{}

// Kind returns KindTick.
func (*Tick) Kind() Kind { return KindTick }

func (*Tick) traits() traits { return byCluster(Level1) }

func (*Tick) needs(_ *Request, to []Need) []Need { return to }

func (*Tick) validate() error { return nil }

func (*Tick) encode(*codec.Encoder) {}

func (*Tick) decode(*codec.Decoder) {}

func (*Tick) fingerprint(e *codec.Encoder) { e.String("") }

// apply only continues a sweep, and closes gaps. Batch.Apply has moved the clock.
func (op *Tick) apply(b *Batch) Decision {
	b.continueSweeps()
	b.s.closeGaps()
	return b.applied(Ticked)
}
