// Package history reads the past of a tree of keys from a state: its changes, the difference between
// two revisions, and the transaction that leads back to one of them. The state keeps values by key,
// and this package joins them by revision. Keys that expire are no part of a tree, but a Scope
// can include them.
package history

import (
	"container/heap"
	"iter"

	"github.com/fencekv/fencekv/fsm"
)

// KeyChange says how a key differs between two revisions. A value is nil where the key doesn't exist.
type KeyChange struct {
	Key      string
	Old, New *fsm.Value
}

// Write is a put or delete of one key.
type Write struct {
	Key     string
	Value   *fsm.Value // a tombstone for a delete
	Created bool       // the key is known not to have existed before
}

// CompleteFrom returns the moment from which on the state knows the whole tree at every revision. It is
// zero if the state knows all of its past. One revision has one time, so the order of the keys doesn't matter.
func (in Scope) CompleteFrom(s *fsm.State, prefix string) fsm.Moment {
	from := in.forgotten(s, prefix)
	for e := range searchEntries(s.SearchLostValues(prefix), prefix, func() uint64 { return from.Revision + 1 }) {
		from = from.Later(in.knownFrom(s, e))
	}
	return from
}

// Changes yields the kept changes of a tree up to a revision, the newest first. Each has the writes of one
// revision in order of key. It reads a key only when the search can't rule it out for the next change.
func (in Scope) Changes(s *fsm.State, prefix string, upTo uint64) iter.Seq[[]Write] {
	return func(yield func([]Write) bool) {
		var next cursors
		unread := searchEntries(s.SearchWrites(prefix, upTo), prefix, next.newest)
		for {
			for e := range unread {
				if v, _ := in.keptAt(s, e, upTo); v != nil {
					next.add(cursor{e.Key, v.Revision})
				}
			}
			if len(next) == 0 {
				return
			}
			var writes []Write
			for revision := next[0].revision; len(next) > 0 && next[0].revision == revision; {
				at := &next[0]
				e := s.Entry(at.key)
				v, _ := in.keptAt(s, e, revision)
				before, known := in.keptAt(s, e, revision-1)
				writes = append(writes, Write{e.Key, v, known && Existing(before) == nil})
				if before == nil {
					heap.Pop(&next)
				} else {
					at.revision = before.Revision
					heap.Fix(&next, 0)
				}
			}
			if !yield(writes) {
				return
			}
		}
	}
}

// Existing returns v, which may be nil, or nil if it is a tombstone.
func Existing(v *fsm.Value) *fsm.Value {
	if v == nil || v.Deleted {
		return nil
	}
	return v
}

// cursor is at the newest value of a key that was not yielded yet. It holds no entry, because all keys of
// a large tree would then be unpacked at once.
type cursor struct {
	key      string
	revision uint64
}

// cursors is a heap with the newest value on top.
type cursors []cursor

// newest returns the revision on top, or 0 if there is none.
func (c *cursors) newest() uint64 {
	if len(*c) == 0 {
		return 0
	}
	return (*c)[0].revision
}

// add is heap.Push without its allocation.
func (c *cursors) add(one cursor) {
	*c = append(*c, one)
	heap.Fix(c, len(*c)-1)
}

func (c cursors) Len() int      { return len(c) }
func (c cursors) Swap(i, j int) { c[i], c[j] = c[j], c[i] }
func (c *cursors) Push(x any)   { *c = append(*c, x.(cursor)) }

func (c cursors) Less(i, j int) bool {
	if a, b := c[i].revision, c[j].revision; a != b {
		return a > b
	}
	return c[i].key < c[j].key
}

func (c *cursors) Pop() any {
	last := (*c)[len(*c)-1]
	*c = (*c)[:len(*c)-1]
	return last
}
