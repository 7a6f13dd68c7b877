package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Condition is what a caller expects of a key. The zero Condition accepts everything.
type Condition struct {
	Revision uint64 // the key must be at this revision; 0 for any
	Absent   bool   // the key must not exist
	Exists   bool   // the key must exist
}

func encodeCondition(e *codec.Encoder, c Condition) {
	e.Uint(c.Revision)
	e.Bool(c.Absent)
	e.Bool(c.Exists)
}

func decodeCondition(d *codec.Decoder) Condition {
	return Condition{Revision: d.Uint(), Absent: d.Bool(), Exists: d.Bool()}
}
