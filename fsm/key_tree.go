package fsm

import (
	"slices"
	"strings"
)

// keyTree is a B+ tree of the keys that exist. Copies share what is unchanged.
//
// It is no sortedMap, because there the halves of a split node share one array. If keys come in order, half of
// each array stays unused (BenchmarkKeyMemory), and what was left in it keeps erased values in memory.
type keyTree struct {
	root       *keyNode // nil until the first key
	length     int
	generation uint64 // rises with each copy
}

// keyNode is a leaf with entries, or an inner node with children. A child's key is above all keys in the
// children before it, and not above any of its own. The first child has the key of its parent.
type keyNode struct {
	generation uint64 // of the tree that may change the node in place
	entries    []keyed[storedEntry]
	children   []keyed[*keyNode]
	totals     keyTotals // of all keys under the node
}

type keyed[V any] struct {
	key   string
	value V
}

// Only tests change these.
var (
	fullKeyNode   = 62 // items; half of them fill an allocation of 1 KiB
	sparseKeyNode = fullKeyNode / 4
)

// copy returns a tree with the same contents, in constant time. t must not be changed afterwards.
func (t *keyTree) copy() keyTree { return keyTree{t.root, t.length, t.generation + 1} }

// Len returns the number of keys.
func (t *keyTree) Len() int { return t.length }

// find returns the item of key, or nil. It is valid until the tree changes.
func (t *keyTree) find(key string) *keyed[storedEntry] {
	n := t.root
	if n == nil {
		return nil
	}
	for !n.isLeaf() {
		n = n.children[n.childFor(key)].value
	}
	if i, found := n.placeOf(key); found {
		return &n.entries[i]
	}
	return nil
}

// ascend yields the items in order, from a key on.
func (t *keyTree) ascend(from string, yield func(string, storedEntry) bool) {
	if t.root != nil {
		t.root.ascend(from, yield)
	}
}

// put adds or replaces the item of key. It returns what was there, or the zero value.
func (t *keyTree) put(key string, value storedEntry) (old storedEntry) {
	if t.root == nil {
		t.root = &keyNode{generation: t.generation}
	}
	old = t.putUnder(t.edit(&t.root), key, value, &totalsChange{added: value.totals(key)})
	if t.root.len() >= fullKeyNode {
		t.root = &keyNode{generation: t.generation, children: []keyed[*keyNode]{{"", t.root}}, totals: t.root.totals}
		t.root.splitIfFull(0)
	}
	return old
}

func (t *keyTree) putUnder(n *keyNode, key string, value storedEntry, change *totalsChange) (old storedEntry) {
	defer n.updateTotals(change)
	if !n.isLeaf() {
		i := n.childFor(key)
		old = t.putUnder(t.edit(&n.children[i].value), key, value, change)
		n.splitIfFull(i)
		return old
	}
	i, found := n.placeOf(key)
	if found {
		old = n.entries[i].value
		n.entries[i].value, change.removed = value, old.totals(key)
		return old
	}
	if value.isPacked() {
		key = strings.Clone(key) // it may be part of a Record.Key, whose request ID the entry has copied
	}
	n.entries = slices.Insert(n.entries, i, keyed[storedEntry]{key, value})
	t.length++
	return storedEntry{}
}

// remove removes the item of key. It returns what was there, or the zero value.
func (t *keyTree) remove(key string) (old storedEntry) {
	if t.root == nil {
		return storedEntry{}
	}
	old = t.removeUnder(t.edit(&t.root), key, new(totalsChange))
	if len(t.root.children) == 1 {
		t.root = t.root.children[0].value
	}
	return old
}

func (t *keyTree) removeUnder(n *keyNode, key string, change *totalsChange) (old storedEntry) {
	defer n.updateTotals(change)
	if !n.isLeaf() {
		i := n.childFor(key)
		child := t.edit(&n.children[i].value)
		old = t.removeUnder(child, key, change)
		if child.len() < sparseKeyNode {
			n.joinWithNext(max(i-1, 0))
		}
		return old
	}
	if i, found := n.placeOf(key); found {
		old = n.entries[i].value
		n.entries, change.removed = slices.Delete(n.entries, i, i+1), old.totals(key)
		t.length--
	}
	return old
}

// edit returns the node at a place, after replacing it with a copy if other trees share it.
func (t *keyTree) edit(place **keyNode) *keyNode {
	if n := *place; n.generation != t.generation {
		*place = &keyNode{t.generation, slices.Clone(n.entries), slices.Clone(n.children), n.totals}
	}
	return *place
}

func (n *keyNode) isLeaf() bool { return len(n.children) == 0 }
func (n *keyNode) len() int     { return len(n.entries) + len(n.children) }

// childFor returns the index of the child in which key belongs.
func (n *keyNode) childFor(key string) int { return countUpTo(n.children[1:], key) }

// placeOf returns the index in a leaf at which key is or belongs.
func (n *keyNode) placeOf(key string) (i int, found bool) {
	i = countUpTo(n.entries, key)
	if i > 0 && n.entries[i-1].key == key {
		return i - 1, true
	}
	return i, false
}

func (n *keyNode) ascend(from string, yield func(string, storedEntry) bool) bool {
	if n.isLeaf() {
		first := 0
		if from != "" {
			first, _ = n.placeOf(from)
		}
		for _, item := range n.entries[first:] {
			if !yield(item.key, item.value) {
				return false
			}
		}
		return true
	}
	for _, child := range n.children[n.childFor(from):] {
		if !child.value.ascend(from, yield) {
			return false
		}
		from = "" // the other children need no search
	}
	return true
}

// splitIfFull splits child i. No other tree may share it, or n.
func (n *keyNode) splitIfFull(i int) {
	left := n.children[i].value
	if left.len() < fullKeyNode {
		return
	}
	right := &keyNode{generation: n.generation}
	var key string
	if left.isLeaf() {
		left.entries, right.entries = splitItems(left.entries)
		key = right.entries[0].key
	} else {
		left.children, right.children = splitItems(left.children)
		key = right.children[0].key
	}
	left.recount()
	right.recount()
	n.children = slices.Insert(n.children, i+1, keyed[*keyNode]{key, right})
}

// joinWithNext makes one node of child i and the next, or two of equal size. No other tree may share n.
func (n *keyNode) joinWithNext(i int) {
	left, right := n.children[i].value, n.children[i+1].value
	n.children[i].value = &keyNode{
		generation: n.generation, entries: slices.Concat(left.entries, right.entries), children: slices.Concat(left.children, right.children),
	}
	n.children[i].value.recount()
	n.children = slices.Delete(n.children, i+1, i+2)
	n.splitIfFull(i)
}

// splitItems returns copies of both halves.
func splitItems[V any](items []V) (left, right []V) {
	half := len(items) / 2
	return slices.Clone(items[:half]), slices.Clone(items[half:])
}

// countUpTo returns how many of the sorted items have a key that is not above key.
func countUpTo[V any](items []keyed[V], key string) int {
	low, high := 0, len(items)
	for low < high {
		if middle := (low + high) / 2; items[middle].key <= key {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}
