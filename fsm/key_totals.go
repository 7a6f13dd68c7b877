package fsm

import "strings"

// Each write under a tree schema needs the totals of its tree several times. So the nodes of a keyTree remember
// theirs, and n writes to a tree don't cost n walks through all of it. See make bench NAME=import.

// Totals describes the current values of some keys.
type Totals struct {
	Keys         int
	Bytes        int    // of the keys, their data and their content types
	Newest       uint64 // revision
	SlashInKinds bool   // some Kind has one
}

func (t *Totals) add(more Totals) {
	t.Keys, t.Bytes, t.Newest = t.Keys+more.Keys, t.Bytes+more.Bytes, max(t.Newest, more.Newest)
	t.SlashInKinds = t.SlashInKinds || more.SlashInKinds
}

// TreeTotals returns the totals of the keys that exist under prefix. From Level3 on, leased values don't count.
func (s *State) TreeTotals(prefix string) Totals {
	all := s.entries.totalsUnder(prefix)
	if s.level < Level3 {
		all.ordinary.add(all.leased)
	}
	return all.ordinary
}

// keyTotals keeps leased values apart, so that it doesn't depend on the level.
type keyTotals struct{ ordinary, leased Totals }

func (t *keyTotals) addEntry(e *Entry) {
	to := &t.ordinary
	if e.Now.Leased {
		to = &t.leased
	}
	to.add(Totals{
		Keys: 1, Bytes: len(e.Key) + len(e.Now.Data) + len(e.Now.ContentType),
		Newest: e.Now.Revision, SlashInKinds: strings.Contains(e.Now.Kind, "/"),
	})
}

// totalsUnder returns the totals of the keys that start with prefix.
func (t *keyTree) totalsUnder(prefix string) (sum keyTotals) {
	if t.root != nil {
		t.root.addTotals(&sum, prefix, &entryReader{use: toScan})
	}
	return sum
}

// addTotals adds the keys in n that start with prefix to sum. It reads only the leaves at both ends of them, and
// those that have changed.
func (n *keyNode) addTotals(sum *keyTotals, prefix string, reader *entryReader) {
	if n.isLeaf() {
		first, _ := n.placeOf(prefix)
		for _, item := range n.entries[first:] {
			if !strings.HasPrefix(item.key, prefix) {
				break
			}
			sum.addEntry(reader.read(item.key, item.value))
		}
		return
	}
	children := n.children[n.childFor(prefix):]
	for i, child := range children {
		isLast := i == len(children)-1 || !strings.HasPrefix(children[i+1].key, prefix)
		if isAtEnd := i == 0 || isLast; isAtEnd && prefix != "" {
			child.value.addTotals(sum, prefix, reader)
		} else {
			whole := child.value.wholeTotals(reader)
			sum.ordinary.add(whole.ordinary)
			sum.leased.add(whole.leased)
		}
		if isLast {
			return
		}
	}
}

// wholeTotals returns the totals of all keys in n. Readers that share n may race to store them, but they agree.
func (n *keyNode) wholeTotals(reader *entryReader) *keyTotals {
	known := n.totals.Load()
	if known == nil {
		known = new(keyTotals)
		n.addTotals(known, "", reader)
		n.totals.Store(known)
	}
	return known
}
