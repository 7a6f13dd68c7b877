package follow

import "github.com/fencekv/fencekv/client"

// Order decides which tree is the newest. A consumer gets trees from two sources that can overtake
// each other: from Follow, and at the start of each turn.
//
// Only Follow moves it to another store. Nothing shows which of two stores is the current one, but
// Follow always ends up there.
type Order struct {
	flags    *ConsumerFlags
	followed *client.Tree // the latest from Follow, or the one that the consumer started with
	revision uint64       // of the newest tree of that store
}

func (f *ConsumerFlags) NewTreeOrder(start *client.Tree) *Order {
	return &Order{flags: f, followed: start, revision: start.Revision}
}

// IsReplaced reports whether the next tree from Follow comes from another store.
func (o *Order) IsReplaced(t *client.Tree) bool { return fromAnotherStore(t, o.followed) }

// AcceptFollowed is accept for the next tree from Follow.
func (o *Order) AcceptFollowed(t *client.Tree) bool {
	if o.IsReplaced(t) {
		o.revision = 0
	}
	o.followed = t
	return o.Accept(t)
}

// Accept reports whether t is the newest tree from now on.
func (o *Order) Accept(t *client.Tree) bool {
	if fromAnotherStore(t, o.followed) || t.Revision < o.revision || o.flags.checkKeys(t) != nil {
		return false
	}
	o.revision = t.Revision
	return true
}

// fromAnotherStore reports whether t, which was read after earlier, can't come from the same store.
// Older nodes and caches name no store, but the revision of a store never goes back.
func fromAnotherStore(t, earlier *client.Tree) bool {
	return t.Revision < earlier.Revision || t.StoreID != earlier.StoreID && t.StoreID != "" && earlier.StoreID != ""
}
