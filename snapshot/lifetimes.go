package snapshot

import (
	"errors"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// leasedForgetting is one of State.LeasedForgettings.
type leasedForgetting fsm.Forgetting

// writeLeased writes the records about keys that expire.
func (w *writer) writeLeased(s *fsm.State) {
	for f := range s.LeasedForgettings() {
		w.startRecord()
		encodeForgetting(&w.record, f)
		w.writeRecord(kindLeasedForgetting, leasedForgetting(f))
	}
	if w.backup {
		return
	}
	for l := range s.Lifetimes() {
		w.startRecord()
		encodeLifetime(&w.record, l)
		w.writeRecord(kindLifetime, l)
	}
}

func encodeLifetime(e *codec.Encoder, l *fsm.Lifetime) {
	e.String(l.Key)
	encodeIssuedToken(e, l.IssuedToken)
	e.String(l.LeaseID)
	e.Int(l.TTLMs)
	e.Int(l.DeadlineMs)
	encodeSequence(e, l.Sequence)
}

func decodeLifetime(d *codec.Decoder, in *interner) *fsm.Lifetime {
	return &fsm.Lifetime{
		Key: d.String(fsm.MaxKeyBytes), IssuedToken: decodeIssuedToken(d, in), LeaseID: d.String(fsm.MaxRequestIDBytes),
		TTLMs: d.Int(), DeadlineMs: d.Int(), Sequence: decodeSequence(d),
	}
}

func (c *checker) checkLifetime(l *fsm.Lifetime) error {
	if l.Token == 0 || l.Token > c.header.Token {
		return errNumber
	}
	return c.checkOrder(kindLifetime, l.Key)
}

func (c *checker) checkLeasedForgetting(f leasedForgetting) error {
	if c.leasedForgettings++; c.leasedForgettings > fsm.MaxForgettings {
		return errShape
	}
	return errors.Join(c.checkOrder(kindLeasedForgetting, "/"+f.Folder), c.checkMoment(f.Direct.Later(f.Deep)))
}
