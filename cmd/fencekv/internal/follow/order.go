package follow

import (
	"maps"

	"github.com/fencekv/fencekv/client"
)

// Order decides which tree is the newest. A consumer gets trees from two sources that can overtake
// each other: from Follow, and at the start of each turn.
//
// Only Follow moves it to another store. Nothing shows which of two stores is the current one, but
// Follow always ends up there.
type Order struct {
	flags    *ConsumerFlags
	followed *client.Tree // the latest from Follow, or the one that the consumer started with
	read     *client.Tree // from the start of a turn, while that is newer; otherwise nil
	empty    *client.Tree // the latest from Follow, if a prefix has no keys in it; otherwise nil
}

func (f *ConsumerFlags) NewTreeOrder(start *client.Tree) *Order {
	return &Order{flags: f, followed: start}
}

// IsReplaced reports whether the next tree from Follow comes from another store.
func (o *Order) IsReplaced(t *client.Tree) bool { return fromAnotherStore(t, o.followed) }

// AcceptFollowed takes the next tree from Follow. It returns the newest keys, or nil if t adds nothing.
func (o *Order) AcceptFollowed(t *client.Tree) *client.Tree {
	earlier := o.followed
	o.followed, o.empty = t, nil
	if o.read == nil || fromAnotherStore(t, earlier) || t.Revision >= o.read.Revision {
		o.read = nil
		return t
	}
	next := withLeased(o.read, t)
	if maps.EqualFunc(next.Keys, withLeased(o.read, earlier).Keys, func(a, b client.TreeKey) bool { return a.Revision == b.Revision }) {
		return nil
	}
	return next
}

// AcceptEmpty takes the tree of an EmptyLayer, and reports whether it is the newest.
func (o *Order) AcceptEmpty(t *client.Tree) bool {
	isOvertaken := o.read != nil && t.Revision < o.read.Revision && !fromAnotherStore(t, o.followed)
	if isOvertaken {
		return false
	}
	o.empty = t
	return true
}

// AcceptRead takes the tree from the start of a turn. It returns the newest keys, or nil if t is not to
// be used.
func (o *Order) AcceptRead(t *client.Tree) *client.Tree {
	if fromAnotherStore(t, o.followed) || o.read != nil && t.Revision < o.read.Revision || o.flags.checkKeys(t, nil) != nil {
		return nil
	}
	if o.empty != nil && (t.Revision <= o.empty.Revision || fromAnotherStore(t, o.empty)) {
		return nil
	}
	o.read, o.empty = t, nil
	return withLeased(t, o.followed)
}

// fromAnotherStore reports whether t, which was read after earlier, can't come from the same store.
// Old caches name no store, but the revision of a store never goes back.
func fromAnotherStore(t, earlier *client.Tree) bool {
	return t.Revision < earlier.Revision || t.StoreID != earlier.StoreID && t.StoreID != "" && earlier.StoreID != ""
}
