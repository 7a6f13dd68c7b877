package fsm

import (
	"cmp"
	"strings"

	"github.com/tidwall/btree"
)

// deadline is a time on the cluster clock at which something happens to a resource or key.
type deadline struct {
	atMs     int64
	resource string
	request  string // whose wait ends; empty if it isn't about a waiter
}

func deadlineBefore(a, b deadline) bool {
	if a.atMs != b.atMs {
		return a.atMs < b.atMs
	}
	return cmp.Or(strings.Compare(a.resource, b.resource), strings.Compare(a.request, b.request)) < 0
}

// treeOptions turn off the locks of btree. They would protect nothing, because a tree is only
// changed by the goroutine that owns it, and readers have copies.
var treeOptions = btree.Options{NoLocks: true}

func newDeadlines() *btree.BTreeG[deadline] {
	return btree.NewBTreeGOptions(deadlineBefore, treeOptions)
}
