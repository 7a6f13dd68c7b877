package fsm

import "iter"

// Moment is a revision with the leader's wall clock at the time. WallMs is 0 if that is not known.
type Moment struct {
	Revision uint64
	WallMs   int64
}

// Later returns the later one of m and other.
func (m Moment) Later(other Moment) Moment {
	if other.Revision > m.Revision {
		return other
	}
	return m
}

// Forgotten returns a moment from which on the store knows which keys existed that start with prefix.
// A key that was deleted up to then may be gone without a trace.
func (t *keyTable) Forgotten(prefix string) Moment { return Moment{Revision: t.compacted} }

// Values yields the values of a key that are kept, the newest first. None is missing in between.
func (t *keyTable) Values(e *Entry) iter.Seq[*Value] {
	return func(yield func(*Value) bool) {
		if !yield(e.Now) {
			return
		}
		for _, v := range e.Earlier {
			if !yield(v) {
				return
			}
		}
	}
}

// Oldest returns the oldest value of a key that is kept. If its version is 1, all are kept.
func (t *keyTable) Oldest(e *Entry) *Value {
	if n := len(e.Earlier); n > 0 {
		return e.Earlier[n-1]
	}
	return e.Now
}

// ValueAt returns the value or tombstone that a key had at revision, and whether that is known. The
// value is nil if the key was first written later.
func (t *keyTable) ValueAt(e *Entry, revision uint64) (v *Value, known bool) {
	if v, kept := e.At(revision); kept {
		return v, true
	}
	return nil, t.Oldest(e).Version == 1
}
