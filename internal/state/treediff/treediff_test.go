package treediff

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/tidwall/btree"
)

func addNodes(to map[any]bool, node any) map[any]bool {
	if node != nil {
		to[node] = true
		for _, child := range childrenOf(node) {
			addNodes(to, child)
		}
	}
	return to
}

// If this fails, old states are charged for memory that they share, or not for what they alone keep.
func TestUnshared(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := btree.NewMap[int, int](2) // small nodes, so that the height changes often
	versions := []*btree.Map[int, int]{m.Copy()}
	for _, key := range random.Perm(30) {
		m.Set(key, key)
		versions = append(versions, m.Copy())
	}
	for _, key := range random.Perm(30) {
		m.Delete(key)
		versions = append(versions, m.Copy())
	}
	for i, old := range versions {
		for j, newer := range versions {
			want, shared := addNodes(map[any]bool{}, rootOf(old)), addNodes(map[any]bool{}, rootOf(newer))
			maps.DeleteFunc(want, func(node any, _ bool) bool { return shared[node] })
			got := map[any]bool{}
			for _, node := range Unshared(rootOf(old), rootOf(newer), childrenOf) {
				got[node] = true
			}
			if !maps.Equal(got, want) {
				t.Fatalf("version %d against %d: %d nodes, want %d", i, j, len(got), len(want))
			}
		}
	}
}
