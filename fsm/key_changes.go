package fsm

import (
	"cmp"
	"slices"
)

// Change is one write or delete of a key.
type Change struct {
	Key   string
	Value *Value // a tombstone for a delete
}

// KnowsChangesSince reports whether the store still knows which keys existed at revision. It does
// not if a key that was deleted later has been forgotten, or if a restore has replaced that past.
func (t *keyTable) KnowsChangesSince(revision uint64) bool { return revision >= t.compacted }

// knowsChangesUnder is KnowsChangesSince for the keys that start with prefix. Keys that were forgotten
// elsewhere don't count. A restore does, because it leaves no trace of what it has changed.
func (s *State) knowsChangesUnder(prefix string, revision uint64) bool {
	if s.KnowsChangesSince(revision) {
		return true
	}
	restoredSince := s.floorSet != nil && s.floorSet.Revision > revision
	return !restoredSince && s.Forgotten(prefix).Revision <= revision
}

// Changes returns all changes after a revision to keys that start with prefix, in order of
// revision and key. If some of them are not known any more, it returns none, and complete is
// false.
func (s *State) Changes(prefix string, after uint64) (changes []Change, complete bool) {
	return s.changes(prefix, after, func(string, string) bool { return false })
}

// ListedChanges is Changes without the keys that clients are not shown, see IsUnlisted.
func (s *State) ListedChanges(prefix string, after uint64) (changes []Change, complete bool) {
	return s.changes(prefix, after, IsUnlisted)
}

func (s *State) changes(prefix string, after uint64, skips func(prefix, key string) bool) (changes []Change, complete bool) {
	if !s.knowsChangesUnder(prefix, after) {
		return nil, false
	}
	for e := range s.ScanEntries(prefix, "") {
		if e.Now.Revision <= after || skips(prefix, e.Key) {
			continue
		}
		if changes, complete = s.appendChanges(changes, s.Entry(e.Key), after); !complete {
			return nil, false
		}
	}
	slices.SortFunc(changes, func(x, y Change) int {
		return cmp.Or(cmp.Compare(x.Value.Revision, y.Value.Revision), cmp.Compare(x.Key, y.Key))
	})
	return changes, true
}

// appendChanges appends the entry's values after a revision, and reports whether these are all
// there were. They are if the value before them is kept too, or if there was none.
func (t *keyTable) appendChanges(to []Change, e *Entry, after uint64) ([]Change, bool) {
	version := e.Now.Version
	for v := range t.Values(e) {
		if v.Version != version || v.Revision <= after {
			return to, v.Version == version
		}
		to, version = append(to, Change{e.Key, v}), version-1
	}
	return to, version == 0
}
