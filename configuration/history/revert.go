package history

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// MaxReverted is how many revisions a Revert may name.
const MaxReverted = 100

// NoChangeError means that a tree has no change at a revision.
type NoChangeError struct{ Revision uint64 }

// Error names the revision.
func (e *NoChangeError) Error() string {
	return fmt.Sprintf("no change of revision %d is known", e.Revision)
}

// RewrittenError means that a Revert would also undo a later write.
type RewrittenError struct {
	Key      string
	Revision uint64 // of that write
}

// Error names the write.
func (e *RewrittenError) Error() string {
	return fmt.Sprintf("%q was written again at revision %d", e.Key, e.Revision)
}

// Revert returns what has to change to take back only the changes of a tree at some revisions, with all their
// parts. Keys that have their old values again are left out, so a second Revert changes nothing. It returns a
// *NoChangeError, a *RewrittenError or a *GoneError.
func Revert(s *fsm.State, prefix string, revisions []uint64) ([]KeyChange, error) {
	spans, err := findSpans(s, prefix, revisions)
	if err != nil {
		return nil, err
	}
	var changes []KeyChange
	gone := &GoneError{Revision: slices.Min(revisions) - 1}
	for _, key := range slices.Sorted(maps.Keys(spans)) {
		e, span := s.Entry(key), spans[key]
		before, known := s.TreeValueAt(e, span.first.Revision-1)
		now, _ := s.TreeValueAt(e, fsm.MaxNumber)
		switch {
		case !known:
			gone.add(key)
		case !Differ(before, now) || !Differ(before, span.last):
		case span.rewritten != 0:
			return nil, &RewrittenError{key, span.rewritten}
		default:
			changes = append(changes, KeyChange{key, Existing(now), Existing(before)})
		}
	}
	return changes, gone.orNil(s.TreeForgotten(prefix))
}

// span has the writes of one key that a Revert takes back.
type span struct {
	first, last *fsm.Value
	rewritten   uint64 // revision of another change after first, or 0
}

func findSpans(s *fsm.State, prefix string, revisions []uint64) (map[string]span, error) {
	spans, others := map[string]span{}, map[string]uint64{}
	missing := slices.Clone(revisions)
	for writes := range Tree.WholeChanges(s, prefix, fsm.MaxNumber, func(*fsm.Value) bool { return len(missing) > 0 }) {
		before := len(missing)
		missing = slices.DeleteFunc(missing, func(revision uint64) bool {
			return slices.ContainsFunc(writes, func(w Write) bool { return w.Value.Revision == revision })
		})
		for _, w := range writes {
			if len(missing) == before {
				others[w.Key] = w.Value.Revision
				continue
			}
			next := span{first: w.Value, last: w.Value, rewritten: others[w.Key]}
			if newer, found := spans[w.Key]; found {
				next.last = newer.last
			}
			spans[w.Key] = next
		}
	}
	if len(missing) > 0 {
		return nil, &NoChangeError{missing[0]}
	}
	return spans, nil
}

// Differ reports whether two values of a key are different for its readers. Each may be nil or a tombstone.
func Differ(a, b *fsm.Value) bool { return KeyChange{Old: Existing(a), New: Existing(b)}.differs() }

// RevertID returns the fsm.Request.PartOf of a Revert in parts.
func RevertID(prefix string, revisions []uint64) uint64 {
	return idOf(fmt.Sprint("revert ", revisions, " ", prefix))
}

const revertReason = "rollback of revision "

// RevertReason returns the reason to store with a Revert. why may be empty.
func RevertReason(revisions []uint64, why string) string {
	reason := fmt.Sprint(revertReason, slices.Min(revisions))
	if len(revisions) > 1 {
		reason += fmt.Sprintf(" and %d more", len(revisions)-1)
	}
	if why != "" {
		reason += ": " + why
	}
	return reason
}
