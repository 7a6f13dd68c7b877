package fsm

import "iter"

// Values yields the values of a key that are kept, the newest first. Only after a leased one may some be missing.
func (t *keyTable) Values(e *Entry) iter.Seq[*Value] {
	return func(yield func(*Value) bool) {
		last := e.Now
		if !yield(last) {
			return
		}
		for _, last = range e.Earlier {
			if !yield(last) {
				return
			}
		}
		if last.Version > 1 {
			t.descendRetained(e.Key, last.Revision-1, yield)
		}
	}
}

// Oldest returns the oldest value of a key that is kept. If its version is 1, all are kept.
func (t *keyTable) Oldest(e *Entry) *Value {
	last := e.Now
	if n := len(e.Earlier); n > 0 {
		last = e.Earlier[n-1]
	}
	if last.Version > 1 {
		if r := t.oldestRetained(e.Key); r != nil {
			return r.Value
		}
	}
	return last
}

// ValueAt returns the value or tombstone that a key had at revision, and whether that is known. The
// value is nil if the key was first written later.
func (t *keyTable) ValueAt(e *Entry, revision uint64) (*Value, bool) {
	v := t.keptAt(e, revision)
	if v == nil {
		return nil, t.Oldest(e).Version == 1
	}
	if v.Leased && v != e.Now && v.Revision != revision && t.isGapAfter(e, v) {
		return nil, false
	}
	return v, true
}

// keptAt returns the newest value of a key up to revision that is kept, or nil.
func (t *keyTable) keptAt(e *Entry, revision uint64) *Value {
	v, kept := e.At(revision)
	if !kept {
		t.descendRetained(e.Key, revision, func(retained *Value) bool {
			v = retained
			return false
		})
	}
	return v
}

// isGapAfter reports whether the value that followed v is missing.
func (t *keyTable) isGapAfter(e *Entry, v *Value) bool {
	for later := range t.Values(e) {
		if later.Version <= v.Version+1 {
			return later.Version <= v.Version
		}
	}
	return true
}
