package fsm

import (
	"iter"
	"strings"

	"github.com/tidwall/btree"
)

// keyTable holds the entries of all keys.
type keyTable struct {
	entries   existingKeys
	deleted   sortedMap[string, *Entry] // keys that were deleted lately, with their history
	deletions sortedSet[deadline]       // the deleted keys that are not retained, by time of deletion
	schemas   schemaIndex
	compacted uint64 // revision of the newest deletion that was forgotten

	forgettings       forgettings // if there is none, compacted counts for all
	leasedForgettings forgettings // from Level3 on, of what was no part of a tree

	policies   sortedMap[string, Policy]         // by prefix
	retained   sortedMap[string, retainedValues] // by key
	expiries   sortedSet[deadline]               // of the oldest retained value of each key
	generation uint64                            // rises with each copy

	entryBytes    int64 // of entries
	deletedBytes  int64 // of deleted, unless they are retained
	retainedBytes int64 // of retained values and tombstones
}

func newKeyTable() keyTable {
	return keyTable{
		deleted:           newSortedMap[string, *Entry](),
		deletions:         newDeadlines(),
		forgettings:       newForgettings(),
		leasedForgettings: newForgettings(),
		policies:          newSortedMap[string, Policy](),
		retained:          newSortedMap[string, retainedValues](),
		expiries:          newDeadlines(),
		schemas:           newSchemaIndex(),
	}
}

func (t *keyTable) copy() keyTable {
	next := *t
	next.entries, next.deleted, next.deletions = t.entries.copy(), t.deleted.Copy(), t.deletions.Copy()
	next.schemas = t.schemas.copy()
	next.forgettings, next.leasedForgettings, next.policies = t.forgettings.copy(), t.leasedForgettings.copy(), t.policies.Copy()
	next.retained, next.expiries = t.retained.Copy(), t.expiries.Copy()
	next.generation++
	return next
}

// Entry returns the entry of key, or nil. A deleted key has one too, as long as its history is
// kept.
func (t *keyTable) Entry(key string) *Entry {
	if e, exists := t.entries.Get(key); exists {
		return e
	}
	if t.deleted.Len() == 0 {
		return nil
	}
	e, _ := t.deleted.Get(key)
	return e
}

// Entries yields the entries, in order of key, whose key starts with prefix and is greater than
// after. Deleted keys are among them, as long as their history is kept.
func (t *keyTable) Entries(prefix, after string) iter.Seq[*Entry] {
	return t.allEntries(prefix, after, toKeep)
}

// ScanEntries is like Entries. It makes no garbage, because each entry and its values are only valid until
// the next.
func (t *keyTable) ScanEntries(prefix, after string) iter.Seq[*Entry] {
	return t.allEntries(prefix, after, toScan)
}

func (t *keyTable) allEntries(prefix, after string, use entryUse) iter.Seq[*Entry] {
	if t.deleted.Len() == 0 {
		return t.entries.withPrefix(prefix, after, use)
	}
	return func(yield func(*Entry) bool) {
		deleted := seek(t.deleted, prefix, after)
		for e := range t.entries.withPrefix(prefix, after, use) {
			for deleted.found && deleted.at.Key() < e.Key {
				if !yield(deleted.at.Value()) {
					return
				}
				deleted.move(deleted.at.Next())
			}
			if !yield(e) {
				return
			}
		}
		for deleted.found && yield(deleted.at.Value()) {
			deleted.move(deleted.at.Next())
		}
	}
}

// cursor walks through the entries of a tree whose keys start with prefix.
type cursor struct {
	at     btree.MapIter[string, *Entry]
	prefix string
	found  bool // it is at an entry, and not at the end
}

// seek returns a cursor at the first key that starts with prefix and is greater than after.
func seek(tree sortedMap[string, *Entry], prefix, after string) *cursor {
	c := &cursor{at: walkMap(tree).Iter(), prefix: prefix}
	c.move(c.at.Seek(max(prefix, after)))
	if c.found && after != "" && c.at.Key() == after {
		c.move(c.at.Next())
	}
	return c
}

func (c *cursor) move(found bool) { c.found = found && strings.HasPrefix(c.at.Key(), c.prefix) }

// addDeleted adds the entry of a deleted key that has none.
func (t *keyTable) addDeleted(e *Entry) {
	t.deleted.Set(e.Key, e)
	if e.IsRetained() {
		t.retainedBytes += e.Size()
		return
	}
	t.deletions.Set(deadline{atMs: e.DeletedMs, resource: e.Key})
	t.deletedBytes += e.Size()
}

// setEntry adds the entry of a key, or replaces it. It reports whether the key was created or
// deleted by that.
func (s *State) setEntry(e *Entry) bool {
	s.schemas.update(e)
	old := s.entries.replace(e)
	if !e.Now.Deleted {
		s.entryBytes += e.Size()
	}
	existed := old != nil
	if existed {
		s.entryBytes -= old.Size()
	} else {
		old = s.removeDeleted(e.Key)
	}
	if s.policies.Len() > 0 {
		s.charge(e.Key, e.usage().minus(old.usage()))
	}
	if e.Now.Deleted {
		s.addDeleted(e)
	}
	return existed == e.Now.Deleted
}

// removeDeleted removes a deleted key and returns its entry, or nil if there is none.
func (t *keyTable) removeDeleted(key string) *Entry {
	e, found := t.deleted.Delete(key)
	if !found {
		return nil
	}
	if e.IsRetained() {
		t.retainedBytes -= e.Size()
		return e
	}
	t.deletions.Delete(deadline{atMs: e.DeletedMs, resource: key})
	t.deletedBytes -= e.Size()
	return e
}

// forgetDeleted forgets the history of the key that was deleted first.
func (s *State) forgetDeleted() {
	first, _ := s.deletions.Min()
	e := s.removeDeleted(first.resource)
	if s.level >= Level2 {
		s.noteForgotten(e, s.level)
	}
	s.compacted = max(s.compacted, e.Now.Revision)
}

// limitDeleted forgets the oldest deleted keys if all of them take up more than share bytes.
// The command has written so many keys. One call forgets more than that, so it catches up. It does
// not forget everything at once, because the share may just have become much smaller.
func (s *State) limitDeleted(share int64, written int) {
	for range written + maxDropped {
		if s.deletedBytes <= share {
			return
		}
		s.forgetDeleted()
	}
}
