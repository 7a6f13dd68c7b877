package fsm

import (
	"iter"
	"strings"
)

// KeySearch reads the keys under a prefix by descending revision, so that its caller can stop early. Its
// constructor says which revision of a key counts.
//
// The order is rough. The search only knows an upper bound for each node of the tree, and yields a whole leaf at
// a time. Deleted keys are not in that tree, so they all come first.
type KeySearch struct {
	table       *keyTable
	prefix      string
	bound       func(*keyNode) uint64 // 0 if the node can be skipped
	readDeleted bool
	pending     sortedSet[pendingNode] // the highest bound first
	added       int
	reader      entryReader
}

// SearchWrites returns a search by the newest write of each key up to a revision.
func (t *keyTable) SearchWrites(prefix string, upTo uint64) *KeySearch {
	reader := entryReader{use: toScan}
	return t.search(prefix, func(n *keyNode) uint64 {
		switch newest := max(n.totals.ordinary.Newest, n.totals.leased.Newest); {
		case newest <= upTo:
			return newest
		case n.totals.past.beginsAfter(upTo):
			return 0
		case !n.isLeaf():
			return upTo
		}
		// Any number of leaves may have writes on both sides of upTo. Without an exact bound, the caller would
		// get all their keys before its first change.
		var bound uint64
		for _, item := range n.entries {
			bound = max(bound, newestUpTo(reader.read(item.key, item.value), upTo))
		}
		return bound
	})
}

// newestUpTo returns a bound for the newest write of a key up to a revision, or 0 if there is none.
func newestUpTo(e *Entry, revision uint64) uint64 {
	if v, kept := e.At(revision); kept {
		return v.Revision
	}
	if e.past().beginsAfter(revision) {
		return 0
	}
	return revision // it may have retained values
}

// SearchLostValues returns a search by the revision from which on none of a key's values is missing. It may skip
// the keys that have all their values.
func (t *keyTable) SearchLostValues(prefix string) *KeySearch {
	return t.search(prefix, func(n *keyNode) uint64 { return n.totals.past.truncated })
}

func (t *keyTable) search(prefix string, bound func(*keyNode) uint64) *KeySearch {
	s := &KeySearch{table: t, prefix: prefix, bound: bound, pending: newSortedSet(pendingNode.isBefore), reader: entryReader{use: toScan}}
	if root := t.entries.root; root != nil {
		s.add(root)
	}
	return s
}

// Scan yields the remaining entries that may have a revision of at least floor. It calls floor again after each
// leaf, so the caller may raise it. As with ScanEntries, each entry is only valid until the next.
//
// A later Scan continues with a lower floor, unless a loop was left early.
func (s *KeySearch) Scan(floor func() uint64) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		if !s.readDeleted {
			s.readDeleted = true
			for e := range withPrefix(s.table.deleted, s.prefix, "") {
				if !yield(e) {
					return
				}
			}
		}
		for {
			next, found := s.pending.Min()
			if !found || next.bound < floor() {
				return
			}
			s.pending.PopMin()
			if !next.node.isLeaf() {
				s.addChildren(next.node)
			} else if !s.scanLeaf(next.node, yield) {
				return
			}
		}
	}
}

func (s *KeySearch) scanLeaf(n *keyNode, yield func(*Entry) bool) bool {
	first, _ := n.placeOf(s.prefix)
	for _, item := range n.entries[first:] {
		if !strings.HasPrefix(item.key, s.prefix) {
			break
		}
		if !yield(s.reader.read(item.key, item.value)) {
			return false
		}
	}
	return true
}

// addChildren adds the children of n that may have keys under the prefix.
func (s *KeySearch) addChildren(n *keyNode) {
	children := n.children[n.childFor(s.prefix):]
	s.add(children[0].value)
	for _, child := range children[1:] {
		if !strings.HasPrefix(child.key, s.prefix) {
			break
		}
		s.add(child.value)
	}
}

func (s *KeySearch) add(n *keyNode) {
	if bound := s.bound(n); bound > 0 {
		s.added++
		s.pending.Set(pendingNode{n, bound, s.added})
	}
}

// pendingNode is a node that a search has not read yet.
type pendingNode struct {
	node   *keyNode
	bound  uint64
	number int // tells nodes with the same bound apart
}

func (p pendingNode) isBefore(other pendingNode) bool {
	if p.bound != other.bound {
		return p.bound > other.bound
	}
	return p.number < other.number
}
