package fsm

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/state/packing"
)

// LoadEntry is a quicker AddEntry, for a start from a snapshot (make bench NAME=footprint). The keys must come in
// ascending order, and a builder must get all its entries in the same way.
func (b *Builder) LoadEntry(e *Entry) {
	if e.Now.Deleted {
		b.s.addDeleted(e)
		return
	}
	b.s.entryBytes += e.Size()
	if b.Copies(e) {
		b.loader.add(strings.Clone(e.Key), b.s.entries.packer.pack(e))
		return
	}
	b.s.schemas.update(e)
	b.loader.add(e.Key, wholeEntry(e))
}

// Copies reports whether LoadEntry would keep nothing of e but its Attributes, if e came next. The caller may
// then reuse the entry, its strings and its data.
func (b *Builder) Copies(e *Entry) bool {
	return !e.Now.Deleted && packing.Applies(b.loader.length+1) && e.isPackable()
}

// keyLoader builds a keyTree from sorted keys, the leaves first. That needs no search and no split. Its nodes are
// half full, as they are if the keys are put in order.
type keyLoader struct {
	leaves []keyed[*keyNode]
	open   []keyed[storedEntry] // follow the leaves; never enough for a full node
	length int
}

func (l *keyLoader) add(key string, value storedEntry) {
	l.open = append(l.open, keyed[storedEntry]{key, value})
	l.length++
	if len(l.open) >= fullKeyNode {
		l.closeLeaf(fullKeyNode / 2)
	}
}

// closeLeaf moves the first n open items into a leaf.
func (l *keyLoader) closeLeaf(n int) {
	leaf := &keyNode{entries: slices.Clone(l.open[:n])}
	leaf.recount()
	l.leaves = append(l.leaves, keyed[*keyNode]{l.open[0].key, leaf})
	l.open = slices.Delete(l.open, 0, n)
}

// tree returns the finished tree. It must have a key.
func (l *keyLoader) tree() keyTree {
	l.closeLeaf(len(l.open))
	level := l.leaves
	level[0].key = "" // any key that is put later must have a place
	for len(level) > 1 {
		level = parentsOf(level)
	}
	return keyTree{root: level[0].value, length: l.length}
}

// parentsOf returns the level above some nodes. The last parent takes the rest, so that none is sparse.
func parentsOf(nodes []keyed[*keyNode]) (parents []keyed[*keyNode]) {
	for len(nodes) > 0 {
		n := len(nodes)
		if n >= fullKeyNode {
			n = fullKeyNode / 2
		}
		parent := &keyNode{children: slices.Clone(nodes[:n])}
		parent.recount()
		parents = append(parents, keyed[*keyNode]{nodes[0].key, parent})
		nodes = nodes[n:]
	}
	return parents
}
