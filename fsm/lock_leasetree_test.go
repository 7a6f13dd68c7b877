package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

// If this fails, a store with many leases ends the wrong one, or a renewal changes a snapshot that
// is being written.
func TestLeaseTree(t *testing.T) {
	check := func(tree *leaseTree, want map[int]lease) {
		t.Helper()
		var first deadline
		for slot, l := range want {
			if got := *tree.get(slot); got != l {
				t.Fatalf("slot %d has %v, want %v", slot, got, l)
			}
			if end := (deadline{atMs: l.deadlineMs, resource: l.fence.Resource}); first.atMs == 0 || deadlineBefore(end, first) {
				first = end
			}
		}
		if got, ok := tree.first(); got != first || ok != (len(want) > 0) {
			t.Fatalf("first of %d leases: got %v, %t, want %v", len(want), got, ok, first)
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	tree, want, slots := leaseTree{}, map[int]lease{}, 0
	for round := range 300 {
		before, wantBefore := tree, maps.Clone(want)
		tree = tree.copy()
		for range random.IntN(100) {
			l := lease{fence: &Fence{Resource: fmt.Sprint(random.Int())}, deadlineMs: 1 + random.Int64N(50)}
			lowest := 0
			for want[lowest].fence != nil {
				lowest++
			}
			if slot := tree.add(l); slot != lowest {
				t.Fatalf("got slot %d, want %d", slot, lowest)
			}
			tree.reindex()
			want[lowest], slots = l, max(slots, lowest+1)
		}
		gap := random.IntN(2*slots + 1)
		for slot := range slots {
			switch l, used := want[slot]; {
			case !used:
			case round%100 == 99 || slot >= gap && slot < gap+40 || random.IntN(20) == 0:
				*tree.edit(slot) = lease{}
				delete(want, slot)
			case random.IntN(20) == 0:
				l.deadlineMs += 10
				*tree.edit(slot), want[slot] = l, l
			}
		}
		tree.reindex()
		check(&tree, want)
		check(&before, wantBefore)
	}
	if slots <= leaseWidth*leaseWidth {
		t.Errorf("%d slots are too few for three levels", slots)
	}
}
