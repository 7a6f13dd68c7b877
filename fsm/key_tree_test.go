package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// If this fails, a large store loses keys or their order, or a reader sees later writes. The tree grows to
// three levels and shrinks to nothing, twice.
func TestKeyTreeAgreesWithMap(t *testing.T) {
	const keys = 8_000
	random := rand.New(rand.NewPCG(1, 2))
	var tree keyTree
	want := map[string]storedEntry{}
	copies := map[*keyTree]map[string]storedEntry{}
	change := func(number int, add bool) {
		key := fmt.Sprintf("%04d", number)
		before := want[key]
		var old storedEntry
		if add {
			want[key] = randomEntry(random, key, 1)
			old = tree.put(key, want[key])
		} else {
			delete(want, key)
			old = tree.remove(key)
		}
		if old != before || (tree.find(key) != nil) != add {
			t.Fatalf("add=%t of %s replaced %v, want %v, and left %v", add, key, old, before, tree.find(key))
		}
		if random.IntN(1_000) == 0 {
			copies[new(tree)] = maps.Clone(want)
			tree = tree.copy()
		}
	}
	for _, order := range [][]int{random.Perm(keys), slices.Sorted(slices.Values(random.Perm(keys)))} {
		for _, number := range order {
			change(number, true)
		}
		for range keys {
			change(random.IntN(keys), random.IntN(2) == 0)
		}
		for _, number := range order {
			change(number, false)
		}
		if tree.Len() != 0 || tree.root.len() != 0 {
			t.Fatalf("%d keys and %d items of the root are left", tree.Len(), tree.root.len())
		}
	}
	for tree, want := range copies {
		checkKeyTree(t, tree, want, "")
		checkKeyTree(t, tree, want, fmt.Sprintf("%04d", random.IntN(keys)))
	}
}

func checkKeyTree(t *testing.T, tree *keyTree, want map[string]storedEntry, from string) {
	t.Helper()
	var got []string
	tree.ascend(from, func(key string, stored storedEntry) bool {
		if item := tree.find(key); stored != want[key] || item == nil || item.value != stored {
			t.Fatalf("%s: walked to %v and found %v, want %v", key, stored, item, want[key])
		}
		got = append(got, key)
		return true
	})
	keys := slices.Sorted(maps.Keys(want))
	first, _ := slices.BinarySearch(keys, from)
	if !slices.Equal(got, keys[first:]) || tree.Len() != len(keys) {
		t.Fatalf("from %q: %d of %d keys, want %d of %d in order", from, len(got), tree.Len(), len(keys)-first, len(keys))
	}
}
