package fsm

import (
	"cmp"
	"iter"
	"math"
	"strings"

	"github.com/tidwall/btree"
)

// Under a Policy with a retention, a value that its Entry drops is retained:
//
//  1. It moves into a tree beside the entries. So a write costs the same however long the history is.
//  2. A deleted key retains all its values at once. Its tombstone stays as long as one of them does.
//  3. Both count towards Settings.MaxSize. A full store refuses writes instead of dropping them.
//  4. A value expires when it has been retained for the longest retention that covers its key now.
//  5. If that is less than DeletedKeptMs, a deleted key then gets back the values it would have without one.
//
// A key with retained values continues to retain after its policy is gone, until they have expired.
// Otherwise its history could get a gap.

// RetainedValue is an earlier value of a key that only a retention keeps. It never changes.
type RetainedValue struct {
	Key     string
	Value   *Value
	SinceMs int64 // cluster clock when its entry dropped it
}

// Size returns how much the value adds to the size of the store.
func (r *RetainedValue) Size() int64 { return retainedSize(r.Key, r.Value) }

func retainedSize(key string, v *Value) int64 { return int64(64+len(key)) + v.size() }

// retainedTombstone is the Entry.DeletedMs of a deleted key with retained values.
const retainedTombstone = math.MaxInt64

// IsRetained reports whether e is a deleted key that a retention keeps. It then counts towards the size of
// the store, and not towards the share of deleted keys.
func (e *Entry) IsRetained() bool { return e.DeletedMs == retainedTombstone }

// retainedItem has the fields that order the tree, so that a search allocates nothing.
type retainedItem struct {
	key      string
	revision uint64
	*RetainedValue
}

func newRetained() *btree.BTreeG[retainedItem] {
	return btree.NewBTreeGOptions(func(a, b retainedItem) bool {
		return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(a.revision, b.revision)) < 0
	}, treeOptions)
}

// Retained yields the retained values of the keys that start with prefix, in order of key and revision.
func (t *keyTable) Retained(prefix string) iter.Seq[*RetainedValue] {
	return func(yield func(*RetainedValue) bool) {
		t.retained.Ascend(retainedItem{key: prefix}, func(item retainedItem) bool {
			return strings.HasPrefix(item.key, prefix) && yield(item.RetainedValue)
		})
	}
}

// descendRetained yields the retained values of key up to a revision, the newest first.
func (t *keyTable) descendRetained(key string, upTo uint64, yield func(*Value) bool) {
	t.retained.Descend(retainedItem{key: key, revision: upTo}, func(item retainedItem) bool {
		return item.key == key && yield(item.Value)
	})
}

// firstRetained returns the oldest retained value of the first key that is not below from, or nil.
func (t *keyTable) firstRetained(from string) (first *RetainedValue) {
	t.retained.Ascend(retainedItem{key: from}, func(item retainedItem) bool {
		first = item.RetainedValue
		return false
	})
	return first
}

// oldestRetained returns the oldest retained value of key, or nil.
func (t *keyTable) oldestRetained(key string) *RetainedValue {
	if r := t.firstRetained(key); r != nil && r.Key == key {
		return r
	}
	return nil
}

// retentionOf returns the longest retention that covers key, or 0.
func (t *keyTable) retentionOf(key string) (ms int64) {
	for p := range t.policiesOf(key) {
		ms = max(ms, p.RetentionMs)
	}
	return ms
}

// retains reports whether the values that key drops are retained.
func (s *State) retains(key string) bool {
	if s.retentionOf(key) > 0 {
		return true
	}
	next, found := s.expiries.Min() // values without a retention are overdue, so most writes need no search
	return found && next.atMs <= s.clockMs && s.oldestRetained(key) != nil
}

// droppedBy returns the values to retain if e replaces the entry of its key, the newest first.
func (t *keyTable) droppedBy(e *Entry) []*Value {
	old := t.Entry(e.Key)
	switch {
	case old == nil:
		return nil
	case e.Now.Deleted || len(e.Earlier) == 0:
		return append([]*Value{old.Now}, old.Earlier...)
	}
	return old.Earlier[len(e.Earlier)-1:]
}

// retainedGrowth returns how many bytes the store retains if e replaces the entry of its key.
func (s *State) retainedGrowth(e *Entry) (bytes int64) {
	if !s.retains(e.Key) {
		return 0
	}
	for _, v := range s.droppedBy(e) {
		bytes += retainedSize(e.Key, v)
	}
	if e.Now.Deleted {
		bytes += e.Size() - e.earlierSize()
	}
	return bytes
}

// retainDropped retains the values that e drops. e must not be in a state yet.
func (s *State) retainDropped(e *Entry) {
	for _, v := range s.droppedBy(e) {
		s.addRetained(&RetainedValue{e.Key, v, s.clockMs})
	}
	if e.Now.Deleted {
		e.Earlier, e.DeletedMs = nil, retainedTombstone
	}
	if oldest := s.oldestRetained(e.Key); oldest != nil {
		s.expiries.Set(s.expiryOf(oldest))
	}
}

func (t *keyTable) addRetained(r *RetainedValue) {
	t.retained.Set(retainedItem{r.Key, r.Value.Revision, r})
	t.retainedBytes += r.Size()
	t.charge(r.Key, historyUsage(r.Size()))
}

func (t *keyTable) expiryOf(r *RetainedValue) deadline {
	return deadline{atMs: r.SinceMs + t.retentionOf(r.Key), resource: r.Key}
}

// expiriesUnder returns when the oldest retained value expires, for each key that starts with prefix.
func (t *keyTable) expiriesUnder(prefix string) (all []deadline) {
	for r := t.firstRetained(prefix); r != nil && strings.HasPrefix(r.Key, prefix); r = t.firstRetained(r.Key + "\x00") {
		all = append(all, t.expiryOf(r))
	}
	return all
}

// expireRetained ends the retention of the oldest retained value of key.
func (s *State) expireRetained(key string) {
	last := s.lastValues(key)
	if last == nil {
		s.dropRetained(key)
		return
	}
	for s.dropRetained(key) {
	}
	ordinary := *s.Entry(key)
	ordinary.Earlier = earlierValues(last[0], last[1:], s.settings.History)
	s.setEntry(&ordinary)
	s.limitDeleted(s.settings.deletedShare(), 1)
}

// lastValues returns the retained values of a deleted key, the newest first, if they all expire together
// and the key would still have them without a retention. Otherwise it returns nil.
func (s *State) lastValues(key string) (last []*Value) {
	e, oldest := s.Entry(key), s.oldestRetained(key)
	if e == nil || !e.IsRetained() || oldest.SinceMs+DeletedKeptMs <= s.clockMs || int64(e.Now.Version-oldest.Value.Version) > s.settings.History {
		return nil
	}
	s.descendRetained(key, e.Now.Revision, func(v *Value) bool {
		last = append(last, v)
		return true
	})
	if newest, _ := s.retained.Get(retainedItem{key: key, revision: last[0].Revision}); newest.SinceMs != oldest.SinceMs {
		return nil
	}
	return last
}

// dropRetained drops the oldest retained value of key, and reports whether there was one. After the last
// one, a deleted key is kept like any other.
func (t *keyTable) dropRetained(key string) bool {
	r := t.oldestRetained(key)
	if r == nil {
		return false
	}
	t.expiries.Delete(t.expiryOf(r))
	t.retained.Delete(retainedItem{key: key, revision: r.Value.Revision})
	t.retainedBytes -= r.Size()
	t.charge(key, historyUsage(-r.Size()))
	if next := t.oldestRetained(key); next != nil {
		t.expiries.Set(t.expiryOf(next))
	} else if e := t.Entry(key); e != nil && e.IsRetained() {
		ordinary := *e
		ordinary.DeletedMs = r.SinceMs
		t.setEntry(&ordinary)
	}
	return true
}
