package history

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
)

// maxNamed is how many keys a GoneError names.
const maxNamed = 100

// GoneError means that the state no longer knows all of a tree at a revision.
type GoneError struct {
	Revision uint64
	Keys     []string // whose value is gone, the first maxNamed
	Count    int      // of such keys. If it is 0, deleted keys were forgotten, and so were their names
}

// Error says what is gone.
func (e *GoneError) Error() string {
	switch e.Count {
	case 0:
		return fmt.Sprintf("the store has forgotten keys that were deleted after revision %d, or a restore replaced them", e.Revision)
	case 1:
		return fmt.Sprintf("the store no longer has the value that %q had at revision %d", e.Keys[0], e.Revision)
	}
	return fmt.Sprintf("the store no longer has the values that %q and %d more had at revision %d", e.Keys[0], e.Count-1, e.Revision)
}

func (e *GoneError) add(key string) {
	if e.Count++; len(e.Keys) < maxNamed {
		e.Keys = append(e.Keys, key)
	}
}

// orNil returns e if anything is gone of the tree.
func (e *GoneError) orNil(forgotten fsm.Moment) error {
	if e.Count == 0 && forgotten.Revision <= e.Revision {
		return nil
	}
	return e
}

// Diff returns the first limit keys above after that differ between two revisions. It returns a *GoneError
// if one of all keys above after is not known, so that the first page fails and not a later one.
func (in Scope) Diff(s *fsm.State, prefix, after string, from, to uint64, limit int) ([]KeyChange, error) {
	var changes []KeyChange
	gone := &GoneError{Revision: min(from, to)}
	for e := range Entries(s, prefix, after) {
		old, oldKnown := in.valueAt(s, prefix, e, from)
		next, nextKnown := in.valueAt(s, prefix, e, to)
		change := KeyChange{e.Key, Existing(old), Existing(next)}
		if !oldKnown || !nextKnown {
			gone.add(e.Key)
		} else if len(changes) < limit && change.differs() {
			changes = append(changes, change)
		}
	}
	return changes, gone.orNil(in.forgotten(s, prefix))
}

// IsSameValue reports whether a diff would show no change between two values. Each may be nil or a tombstone.
func IsSameValue(a, b *fsm.Value) bool { return !Differ(a, b) }

func (c KeyChange) differs() bool {
	if c.Old == nil || c.New == nil || c.Old == c.New {
		return c.Old != c.New
	}
	return c.Old.ContentType != c.New.ContentType || cmp.Or(c.Old.Kind, document.NoKind) != cmp.Or(c.New.Kind, document.NoKind) || !bytes.Equal(c.Old.Data, c.New.Data)
}
