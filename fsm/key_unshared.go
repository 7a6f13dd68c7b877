package fsm

import (
	"slices"
	"unsafe"

	"github.com/fencekv/fencekv/internal/state/treediff"
)

// OnlyKeys returns a state for reading the keys of s and their past later. It has no locks, request records,
// policies or rights, so it doesn't keep them in memory. Don't apply commands to it.
func (s *State) OnlyKeys() *State {
	only := New()
	only.index, only.level, only.clockMs = s.index, s.level, s.clockMs
	only.revision, only.epoch, only.erasedIndex = s.revision, s.epoch, s.erasedIndex
	only.entries, only.deleted, only.retained = s.entries, s.deleted, s.retained
	return only
}

// UnsharedKeyBytes returns about how much memory the keys of s and their past take beyond those of a newer state.
// It looks only at what has changed in between, and stops once the result is above limit. The result may differ
// between replicas.
func (s *State) UnsharedKeyBytes(newer *State, limit int64) int64 {
	bytes := treediff.MapBytes(walkMap(s.deleted), walkMap(newer.deleted), limit, func(_ string, e *Entry) int64 {
		return newer.lackedOfWhole(e)
	})
	bytes += treediff.MapBytes(walkMap(s.retained), walkMap(newer.retained), limit-bytes, func(key string, values retainedValues) int64 {
		return newer.lackedOfRetained(key, values, limit)
	})
	for _, n := range treediff.Unshared(s.entries.root, newer.entries.root, (*keyNode).childNodes) {
		if bytes > limit {
			break
		}
		bytes += n.memory() + newer.lackedOfLeaf(n.entries)
	}
	return bytes
}

func (n *keyNode) childNodes() (nodes []*keyNode) {
	for _, child := range n.children {
		nodes = append(nodes, child.value)
	}
	return nodes
}

// memory returns the size of the node, without what its items point to.
func (n *keyNode) memory() int64 {
	entries := cap(n.entries) * int(unsafe.Sizeof(keyed[storedEntry]{}))
	children := cap(n.children) * int(unsafe.Sizeof(keyed[*keyNode]{}))
	return int64(int(unsafe.Sizeof(*n)) + entries + children)
}

// lackedOfLeaf returns the size of those parts of older entries that t doesn't have.
func (t *keyTable) lackedOfLeaf(old []keyed[storedEntry]) (bytes int64) {
	if len(old) == 0 {
		return 0
	}
	t.entries.ascend(old[0].key, func(key string, stored storedEntry) bool {
		for len(old) > 0 && old[0].key <= key {
			if old[0].value != stored {
				bytes += t.lackedOfStored(old[0])
			}
			old = old[1:]
		}
		return len(old) > 0
	})
	for _, item := range old {
		bytes += t.lackedOfStored(item)
	}
	return bytes
}

// lackedOfStored is lackedOfLeaf for one entry that t has replaced or removed.
func (t *keyTable) lackedOfStored(old keyed[storedEntry]) int64 {
	if !old.value.isPacked() {
		return t.lackedOfWhole(old.value.entry(old.key))
	}
	bytes := int64(len(old.key) + len(old.value.bytes())*9/8) // the allocator rounds up
	var kept attributeList
	if item := t.entries.find(old.key); item != nil && item.value.isPacked() {
		kept = *item.value.attributes
	}
	for _, a := range old.value.attributes {
		if a != nil && !slices.Contains(kept[:], a) {
			bytes += (&Value{Attributes: a}).size()
		}
	}
	return bytes
}

func (t *keyTable) lackedOfWhole(old *Entry) int64 {
	now := t.Entry(old.Key)
	if now == old {
		return 0
	}
	bytes := old.Size() - t.keptSize(now, old.Now)
	for _, v := range old.Earlier {
		bytes -= t.keptSize(now, v)
	}
	return bytes
}

func (t *keyTable) lackedOfRetained(key string, old retainedValues, limit int64) int64 {
	now, found := t.retained.Get(key)
	if found && now.byRevision == old.byRevision {
		return 0
	}
	if !found {
		now.byRevision = newSortedMap[uint64, *RetainedValue]()
	}
	return treediff.MapBytes(walkMap(old.byRevision), walkMap(now.byRevision), limit, func(revision uint64, r *RetainedValue) int64 {
		if kept, _ := now.byRevision.Get(revision); kept == r {
			return 0
		}
		return r.Size()
	})
}

// keptSize returns the size of v if it is in the memory of e or its past, and otherwise 0. e may be nil.
func (t *keyTable) keptSize(e *Entry, v *Value) int64 {
	if e != nil && t.keptAt(e, v.Revision) == v {
		return v.size()
	}
	return 0
}
