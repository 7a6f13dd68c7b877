package snapshot

import (
	"encoding/binary"
	"errors"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// erasure is State.ErasedIndex.
type erasure uint64

// writeHistory writes the records that say how much of the past a state keeps.
func (w *writer) writeHistory(s *fsm.State) {
	for r := range s.Retained("") {
		if w.backup && s.Level() < fsm.Level3 && s.LeaseOfKey(r.Key) != nil {
			continue
		}
		w.startRecord()
		w.record.String(r.Key)
		encodeValue(&w.record, r.Value)
		w.record.Int(r.SinceMs)
		w.writeRecord(kindRetained, r)
	}
	for p := range s.Policies() {
		w.startRecord()
		w.record.String(p.Prefix)
		w.record.Int(p.RetentionMs)
		w.record.Int(p.MaxBytes)
		w.record.Int(p.MaxKeys)
		encodeMoment(&w.record, p.Forgotten)
		w.writeRecord(kindPolicy, p)
	}
	for f := range s.Forgettings() {
		w.startRecord()
		encodeForgetting(&w.record, f)
		w.writeRecord(kindForgetting, f)
	}
	if index := s.ErasedIndex(); index != 0 && !w.backup {
		w.startRecord()
		w.record.Uint(index)
		w.writeRecord(kindErasure, erasure(index))
	}
}

func decodeRetained(d *codec.Decoder, in *interner) *fsm.RetainedValue {
	key := in.string(d)
	v, id := decodeValue(d, in)
	v.Data, v.RequestID = in.keepData(v.Data), string(id)
	return &fsm.RetainedValue{Key: key, Value: &v, SinceMs: d.Int()}
}

func decodePolicy(d *codec.Decoder) fsm.Policy {
	return fsm.Policy{Prefix: d.String(fsm.MaxKeyBytes), RetentionMs: d.Int(), MaxBytes: d.Int(), MaxKeys: d.Int(), Forgotten: decodeMoment(d)}
}

func encodeForgetting(e *codec.Encoder, f fsm.Forgetting) {
	e.String(f.Folder)
	encodeMoment(e, f.Direct)
	encodeMoment(e, f.Deep)
}

func decodeForgetting(d *codec.Decoder) fsm.Forgetting {
	return fsm.Forgetting{Folder: d.String(fsm.MaxKeyBytes), Direct: decodeMoment(d), Deep: decodeMoment(d)}
}

func encodeMoment(e *codec.Encoder, m fsm.Moment) {
	e.Uint(m.Revision)
	e.Int(m.WallMs)
}

func decodeMoment(d *codec.Decoder) fsm.Moment {
	return fsm.Moment{Revision: d.Uint(), WallMs: d.Int()}
}

func (c *checker) checkRetained(r *fsm.RetainedValue) error {
	if r.Value.Revision >= c.header.Revision || r.SinceMs > c.header.ClockMs {
		return errNumber
	}
	return c.checkOrder(kindRetained, string(binary.BigEndian.AppendUint64([]byte(r.Key+"\x00"), r.Value.Revision)))
}

func (c *checker) checkPolicy(p fsm.Policy) error {
	if c.policies++; c.policies > fsm.MaxPolicies || min(p.RetentionMs, p.MaxBytes, p.MaxKeys) < 0 || p.RetentionMs > fsm.MaxRetentionMs || fsm.ResourceProblem(p.Prefix) != "" {
		return errShape
	}
	return errors.Join(c.checkOrder(kindPolicy, p.Prefix), c.checkMoment(p.Forgotten))
}

func (c *checker) checkForgetting(f fsm.Forgetting) error {
	if c.forgettings++; c.forgettings > fsm.MaxForgettings {
		return errShape
	}
	return errors.Join(c.checkOrder(kindForgetting, "/"+f.Folder), c.checkMoment(f.Direct.Later(f.Deep)))
}

func (c *checker) checkMoment(m fsm.Moment) error {
	if m.Revision > c.header.Revision {
		return errNumber
	}
	return nil
}

func (c *checker) checkErasure(index erasure) error {
	if index == 0 || uint64(index) > c.header.Index {
		return errNumber
	}
	return c.checkOrder(kindErasure, "the only one")
}
