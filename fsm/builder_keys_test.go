package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// If this fails, a node that has started from a snapshot loses keys or miscounts them, at once or at later writes.
func TestLoadedTreeAgreesWithPuts(t *testing.T) {
	half := fullKeyNode / 2
	for _, keys := range []int{1, half, 2*half - 1, 2 * half, 3 * half, 2*half*half - 1, 2 * half * half, 5_000} {
		random := rand.New(rand.NewPCG(1, uint64(keys)))
		var loader keyLoader
		var reference keyTree
		want := map[string]storedEntry{}
		for i := range keys {
			key := fmt.Sprintf("b%04d", i)
			want[key] = randomEntry(random, key, uint64(i+1))
			loader.add(key, want[key])
			reference.put(key, want[key])
		}
		tree := loader.tree()
		check := func() {
			t.Helper()
			checkKeyTree(t, &tree, want, "")
			for _, prefix := range []string{"", "a", "b", "b00", "b1", "c"} {
				got, counted := tree.totalsUnder(prefix), reference.totalsUnder(prefix)
				if got.ordinary != counted.ordinary || got.leased != counted.leased {
					t.Fatalf("%d keys: the totals under %q are %+v, want %+v", keys, prefix, got, counted)
				}
			}
		}
		check()

		loaded, wantLoaded := tree, maps.Clone(want)
		tree = tree.copy()
		for i := range 4 * half {
			key := fmt.Sprintf("%c%04d", "abc"[i%3], random.IntN(keys+half))
			want[key] = randomEntry(random, key, uint64(keys+i+1))
			tree.put(key, want[key])
			reference.put(key, want[key])
		}
		check()
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(want))) {
			delete(want, key)
			tree.remove(key)
			reference.remove(key)
		}
		check()
		checkKeyTree(t, &loaded, wantLoaded, "")
	}
}
