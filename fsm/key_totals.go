package fsm

import (
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Each write under a tree schema needs the totals of its tree several times. So the nodes of a keyTree keep theirs,
// and n writes to a tree don't cost n walks through all of it. See make bench NAME=import.

// Totals describes the current values of some keys.
type Totals struct {
	Keys       int
	Bytes      int    // of the keys, their data and their content types
	SlashKinds int    // keys whose Kind has a slash
	Newest     uint64 // revision
}

func (t *Totals) add(more Totals) {
	t.Keys, t.Bytes, t.SlashKinds = t.Keys+more.Keys, t.Bytes+more.Bytes, t.SlashKinds+more.SlashKinds
	t.Newest = max(t.Newest, more.Newest)
}

// replace adds one value and removes another. Either may be zero. It returns false if Newest is then unknown.
func (t *Totals) replace(removed, added Totals) bool {
	t.add(added)
	t.add(Totals{Keys: -removed.Keys, Bytes: -removed.Bytes, SlashKinds: -removed.SlashKinds})
	return removed.Keys == 0 || removed.Newest < t.Newest
}

// TreeTotals returns the totals of the keys that exist under prefix. From Level3 on, leased values don't count.
func (s *State) TreeTotals(prefix string) Totals { return s.countedOf(s.entries.totalsUnder(prefix)) }

// ValueTotals returns what key adds to TreeTotals while it has the value v.
func (s *State) ValueTotals(key string, v *Value) Totals {
	if v.Deleted {
		return Totals{}
	}
	return s.countedOf(v.totals(key))
}

// countedOf returns the part of all that counts at the level of s.
func (s *State) countedOf(all keyTotals) Totals {
	if s.level < Level3 {
		all.ordinary.add(all.leased)
	}
	return all.ordinary
}

// keyTotals keeps leased values apart, so that it doesn't depend on the level.
type keyTotals struct {
	ordinary, leased Totals
	past             pastBounds
}

func (t *keyTotals) add(more keyTotals) {
	t.ordinary.add(more.ordinary)
	t.leased.add(more.leased)
	t.past.add(more.past)
}

// totals returns the totals of one key.
func (s storedEntry) totals(key string) keyTotals {
	if !s.isPacked() {
		e := s.entry(key)
		one := e.Now.totals(key)
		one.past = e.past()
		return one
	}
	d := codec.NewDecoder(s.bytes())
	d.Uint() // the age
	now := unpackValue(d, s.attributes[0])
	one := now.totals(key)
	one.past = packedPast(d, &now)
	return one
}

func (v *Value) totals(key string) keyTotals {
	one := Totals{Keys: 1, Bytes: len(key) + len(v.Data) + len(v.ContentType), Newest: v.Revision}
	if strings.Contains(v.Kind, "/") {
		one.SlashKinds = 1
	}
	if v.Leased {
		return keyTotals{leased: one}
	}
	return keyTotals{ordinary: one}
}

// totalsChange is what a put or a removal does to the totals of each node above its key.
type totalsChange struct{ removed, added keyTotals }

// updateTotals is called after n and the nodes under it have changed.
func (n *keyNode) updateTotals(c *totalsChange) {
	known := n.totals.ordinary.replace(c.removed.ordinary, c.added.ordinary) &&
		n.totals.leased.replace(c.removed.leased, c.added.leased) &&
		n.totals.past.replace(c.removed.past, c.added.past)
	if !known {
		n.recount()
	}
}

// recount takes the totals of n from its items.
func (n *keyNode) recount() {
	n.totals = keyTotals{}
	for _, item := range n.entries {
		n.totals.add(item.value.totals(item.key))
	}
	for _, child := range n.children {
		n.totals.add(child.value.totals)
	}
}

// totalsUnder returns the totals of the keys that start with prefix.
func (t *keyTree) totalsUnder(prefix string) (sum keyTotals) {
	if t.root != nil {
		t.root.addTotals(&sum, prefix)
	}
	return sum
}

// addTotals adds the keys in n that start with prefix to sum. It reads only the leaves at both ends of them.
func (n *keyNode) addTotals(sum *keyTotals, prefix string) {
	if n.isLeaf() {
		first, _ := n.placeOf(prefix)
		for _, item := range n.entries[first:] {
			if !strings.HasPrefix(item.key, prefix) {
				break
			}
			sum.add(item.value.totals(item.key))
		}
		return
	}
	children := n.children[n.childFor(prefix):]
	for i, child := range children {
		isLast := i == len(children)-1 || !strings.HasPrefix(children[i+1].key, prefix)
		if i == 0 || isLast {
			child.value.addTotals(sum, prefix)
		} else {
			sum.add(child.value.totals)
		}
		if isLast {
			return
		}
	}
}
