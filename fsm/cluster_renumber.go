package fsm

import "slices"

// numbering says with which numbers a restored store continues.
type numbering struct {
	above uint64 // new tokens and revisions are above it
	image renumbering
}

// numbersAfter returns the numbers after image was restored over s. New ones begin above least, and
// in any case in a later epoch than all numbers that s or image know.
func (s *State) numbersAfter(image *State, least uint64) numbering {
	n := numbering{image: renumbering{last: image.revision}}
	wrote := s.entries.Len() > 0 || s.deleted.Len() > 0 || s.compacted > 0
	if wrote && s.clusterID != image.clusterID {
		n.image = renumber(image, max(s.revision, image.revision))
	}
	known := max(s.revision, s.token, s.floor, n.image.last, image.token, image.floor)
	if n.above = least; least <= known {
		n.above = (known/EpochSize + 1) * EpochSize
	}
	return n
}

// renumbering gives the revisions of an image new numbers. That is only necessary if the image
// comes from another cluster, and both clusters have written keys. One revision could then mean
// two values, and an ETag that a client read before the restore could match the wrong one. In all
// other cases the revisions stay as they are, and above is 0.
type renumbering struct {
	above uint64        // the new numbers begin above it
	old   revisionRanks // the revisions of the image
	last  uint64        // the newest revision, as it is after the restore
}

// renumber gives the revisions in image new numbers above a given one. It leaves no gaps. Otherwise
// restoring the backup of another cluster every night would soon use up all numbers.
func renumber(image *State, above uint64) renumbering {
	all := newRevisionSet()
	for e := range image.ScanEntries("", "") {
		all.add(e.CreateRevision)
		all.add(e.Now.Revision)
		for _, v := range e.Earlier {
			all.add(v.Revision)
		}
	}
	for r := range image.Retained("") {
		all.add(r.Value.Revision)
	}
	for r := range image.Records() {
		all.add(r.Revision)
	}
	for _, brief := range []bool{false, true} {
		for r := range image.ShortRecords(brief) {
			all.add(r.Revision)
		}
	}
	old := all.ranks()
	return renumbering{above: above, old: old, last: above + old.count}
}

// newNumber returns the new number of a revision of the image.
func (r *renumbering) newNumber(revision uint64) uint64 {
	if r.above == 0 {
		return revision
	}
	return r.above + 1 + r.old.countBelow(revision)
}

// newValue returns v with its new revision.
func (r *renumbering) newValue(v *Value) *Value {
	if r.above == 0 {
		return v
	}
	next := *v
	next.Revision = r.newNumber(v.Revision)
	return &next
}

// newMoment returns m with the first new number that is not before it. Its revision may have none.
func (r *renumbering) newMoment(m Moment) Moment {
	if m.Revision != 0 {
		m.Revision = min(r.newNumber(m.Revision), r.last)
	}
	return m
}

// renumbered returns the entry with its new revisions. If the key is deleted, the time of that
// moves by laterMs.
func (e *Entry) renumbered(numbers renumbering, laterMs int64) *Entry {
	if numbers.above == 0 && !e.Now.Deleted {
		return e
	}
	next := *e
	if e.Now.Deleted && !e.IsRetained() {
		next.DeletedMs += laterMs
	}
	if numbers.above == 0 {
		return &next
	}
	next.CreateRevision = numbers.newNumber(e.CreateRevision)
	next.Now = numbers.newValue(e.Now)
	next.Earlier = slices.Clone(e.Earlier)
	for i, v := range next.Earlier {
		next.Earlier[i] = numbers.newValue(v)
	}
	return &next
}
