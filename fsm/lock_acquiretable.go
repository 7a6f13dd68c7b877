package fsm

import "iter"

// acquirePart is a pointer to something that belongs to one acquire, and so embeds its Wait.
type acquirePart interface {
	comparable
	tableKey() string
	Size() int64
}

func (w Wait) tableKey() string { return recordKey(w.Resource, w.RequestID) }

// acquireTable holds at most one part for each acquire, and adds up their sizes. Each part belongs to a
// waiter or a lock, and is removed with it. Most stores have none, so an empty table saves making the
// key at each grant and release.
type acquireTable[P acquirePart] struct {
	parts sortedMap[string, P]
	bytes int64
}

func newAcquireTable[P acquirePart]() acquireTable[P] {
	return acquireTable[P]{parts: newSortedMap[string, P]()}
}

func (t *acquireTable[P]) copy() acquireTable[P] { return acquireTable[P]{t.parts.Copy(), t.bytes} }

func (t *acquireTable[P]) isEmpty() bool { return t.parts.Len() == 0 }

// all yields the parts in order of resource and request ID.
func (t *acquireTable[P]) all() iter.Seq[P] { return withPrefix(t.parts, "", "") }

// get returns the part of an acquire, or nil.
func (t *acquireTable[P]) get(w Wait) (part P) {
	if !t.isEmpty() {
		part, _ = t.parts.Get(w.tableKey())
	}
	return part
}

// set adds part, or replaces that of the same acquire. It ignores nil.
func (t *acquireTable[P]) set(part P) {
	var none P
	if part == none {
		return
	}
	if old, replaced := t.parts.Set(part.tableKey(), part); replaced {
		t.bytes -= old.Size()
	}
	t.bytes += part.Size()
}

// remove removes the part of an acquire and returns it, or nil if there is none.
func (t *acquireTable[P]) remove(w Wait) (part P) {
	if t.isEmpty() {
		return part
	}
	part, found := t.parts.Delete(w.tableKey())
	if found {
		t.bytes -= part.Size()
	}
	return part
}
