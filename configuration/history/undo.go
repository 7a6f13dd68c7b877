package history

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// Undo says how to take the last change of a tree back.
type Undo struct {
	To   uint64     // the revision before the change
	Last *fsm.Value // one that its last part has written, or nil if none is kept

	// Interleaved says that other changes lie between its parts. A rollback to To would undo them too.
	Interleaved bool
}

// maxPartGapMs is more than the time between two parts of a change.
const maxPartGapMs = 3_600_000

// FindUndo returns the Undo of the last change of a tree, and whether there is one. If the change is itself
// the undo in parts of the one before, To is the revision that it leads to.
func FindUndo(s *fsm.State, prefix string) (Undo, bool) {
	last := LastChange(s, prefix)
	if last == 0 {
		return Undo{}, false
	}
	u := undoAt(s, prefix, last)
	if u.Last == nil || u.Last.Revision != last {
		return Undo{To: last - 1}, true
	}
	if !u.IsOfRollbackInParts() {
		return u, true
	}
	for part := range Tree.Changes(s, prefix, u.To) {
		if v := part[0].Value; UrgentPartID(v.PartOf) != UrgentPartID(u.Last.PartOf) { // otherwise somebody else has begun this rollback
			if to := undoAt(s, prefix, v.Revision).To; IsPartOf(u.Last, RollbackID(prefix, to)) {
				return Undo{To: to, Last: u.Last}, true
			}
			break
		}
	}
	return u, true
}

// IsOfRollbackInParts reports whether the last change is a rollback in parts, finished or not.
func (u Undo) IsOfRollbackInParts() bool {
	return u.Last != nil && IsPart(u.Last) && IsRollback(u.Last)
}

// undoAt returns the Undo of the newest change up to a revision.
func undoAt(s *fsm.State, prefix string, upTo uint64) (u Undo) {
	var first, before *fsm.Value // of its first part, and of the change before that
	puts := false
	for part := range Tree.Changes(s, prefix, upTo) {
		v := part[0].Value
		if u.Last == nil {
			u.Last = v
		} else if !isSameChange(u.Last, v) {
			before = v
			break
		}
		first, u.To = v, v.Revision-1
		puts = puts || slices.ContainsFunc(part, func(w Write) bool { return !w.Value.Deleted })
	}
	if first == nil || !IsPart(first) {
		return u
	}
	// Under another lock, the same change may have been made once before. Under the same one, it is an earlier part.
	for e := range ScanEntries(s, prefix) {
		if v, _ := s.TreeValueAt(e, u.To); v != nil && isSameChange(first, v) && v.Token == first.Token {
			u.To, u.Interleaved = v.Revision-1, true
		}
	}
	// A part that has only deleted keys may be forgotten. The undo must then fail, and not bring back the others.
	// Deletes come last, so nothing is missing before a put.
	if gone := s.TreeForgotten(prefix); !puts && gone.Revision > 0 && first.WallMs-gone.WallMs < maxPartGapMs && (before == nil || before.Revision < gone.Revision) {
		u.To = min(u.To, gone.Revision-1)
	}
	return u
}

// SkipParts returns the revision of a tree's last change if only parts with an ID have changed it after since.
// Otherwise it returns since. So the condition of a rollback holds for its own resend.
func SkipParts(s *fsm.State, prefix string, since, id uint64) uint64 {
	if LastRestore(s) > since || s.TreeForgotten(prefix).Revision > since {
		return since
	}
	last := since
	for e := range searchEntries(s.SearchWrites(prefix, fsm.MaxNumber), prefix, func() uint64 { return since + 1 }) {
		if changed := s.TreeChanged(e).Revision; changed > since {
			if v, _ := s.TreeValueAt(e, changed); v == nil || !IsPartOf(v, id) {
				return since
			}
			last = max(last, changed)
		}
	}
	return last
}

// valueAt is keptAt for the tree under prefix. A part of a rollback to the revision may have
// pushed the value out of the key's history. But then it has written the same one.
func (in Scope) valueAt(s *fsm.State, prefix string, e *fsm.Entry, revision uint64) (*fsm.Value, bool) {
	v, known := in.keptAt(s, e, revision)
	if !known && IsPartOf(e.Now, RollbackID(prefix, revision)) {
		return e.Now, true
	}
	return v, known
}
