package shortrecord

import "slices"

// Shift gives the records of a restored image their new times and revisions while they are read. A copy would
// stop all writes for seconds, and need the memory twice.
type Shift struct {
	End      uint64 // the records from this number on came later
	LaterMs  int64
	Revision func(uint64) uint64 // nil if revisions stay
}

// Shifts has one Shift for each restore that records of a queue have been through, the oldest first.
type Shifts []Shift

// With returns s and one more, which ends at a number.
func (s Shifts) With(by Shift, end uint64) Shifts {
	by.End = end
	return append(slices.Clip(s), by)
}

// Concern reports whether the record with a number is shifted.
func (s Shifts) Concern(number uint64) bool { return len(s) > 0 && number < s[len(s)-1].End }

// Apply returns the revision and the time of the record with a number, given the stored ones.
func (s Shifts) Apply(number, revision uint64, atMs int64) (uint64, int64) {
	for _, by := range s {
		if number >= by.End {
			continue
		}
		atMs += by.LaterMs
		if by.Revision != nil {
			revision = by.Revision(revision)
		}
	}
	return revision, atMs
}

// Shifted returns a queue with the records of q after a shift. It shares their memory, but unlike a copy of q, it
// may be changed beside all others.
func (q *Queue) Shifted(by Shift) Queue {
	if q.Len() == 0 {
		return Queue{Bare: q.Bare}
	}
	next := *q
	next.shifts = q.shifts.With(by, q.next)
	oldest := &next.front.record
	oldest.Revision, oldest.AtMs = next.shifts[len(q.shifts):].Apply(q.oldest, oldest.Revision, oldest.AtMs)

	next.full = slices.Clone(q.full)
	for i := range next.full {
		next.full[i].newestMs += by.LaterMs
	}
	next.open.newestMs += by.LaterMs
	next.claimed = nil
	next.index = append(slices.Clip(q.index), newTable(q.next, min(q.Len(), quickToIndex)))
	return next
}
