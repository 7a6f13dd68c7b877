package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func randomEntry(random *rand.Rand, key string, revision uint64) storedEntry {
	a := &Attributes{Leased: random.IntN(5) == 0, ContentType: strings.Repeat("t", random.IntN(3))}
	if random.IntN(500) == 0 {
		a.Kind = "string/1"
	}
	e := NewEntry(key, revision, Value{Attributes: a, Revision: revision, Data: make([]byte, random.IntN(9))})
	e.Now.Version = 1 + random.Uint64N(3)
	if revision > 1 && e.Now.Version > 1 {
		e.Earlier = []*Value{{Attributes: a, Version: 1 + random.Uint64N(e.Now.Version-1), Revision: 1 + random.Uint64N(revision-1)}}
	}
	if random.IntN(2) == 0 {
		return new(packer).pack(e)
	}
	return wholeEntry(e)
}

func walkTotals(tree *keyTree, prefix string) (sum keyTotals) {
	tree.ascend(prefix, func(key string, stored storedEntry) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		sum.add(wholeEntry(stored.entry(key)).totals(key))
		return true
	})
	return sum
}

// If this fails, replicas disagree on a TreeSum, or a write is applied to a tree that it was not checked against.
// The tree grows to three levels and shrinks again, and its earlier copies must keep their totals.
func TestTotalsAgreeWithWalk(t *testing.T) {
	const keys, steps = 6_000, 24_000
	random := rand.New(rand.NewPCG(3, 4))
	var tree keyTree
	var copies []*keyTree
	check := func(tree *keyTree, prefix string) {
		if got, want := tree.totalsUnder(prefix), walkTotals(tree, prefix); got != want {
			t.Fatalf("under %q of %d keys: %+v, want %+v", prefix, tree.Len(), got, want)
		}
	}
	order := random.Perm(keys)
	for step := range steps {
		key := fmt.Sprintf("%04d", order[step%keys])
		if grows := step < steps/2; grows || random.IntN(10) == 0 {
			tree.put(key, randomEntry(random, key, uint64(1+random.IntN(step+1))))
		} else {
			tree.remove(key)
		}
		if random.IntN(10) == 0 {
			check(&tree, key[:random.IntN(len(key)+1)])
		}
		if random.IntN(300) == 0 {
			copies = append(copies, new(tree))
			tree = tree.copy()
		}
	}
	for _, old := range copies {
		check(old, "")
		check(old, fmt.Sprint(random.IntN(10)))
	}
}

// If this fails, a batch under a tree schema takes time with the square of its lines.
func TestTotalsReadOnlyTheEnds(t *testing.T) {
	var tree keyTree
	var entries []*Entry
	for i := range 3_000 {
		e := NewEntry(fmt.Sprintf("%04d", i), 1, Value{Attributes: &Attributes{}})
		tree.put(e.Key, wholeEntry(e))
		entries = append(entries, e)
	}
	before := tree.totalsUnder("1").ordinary.Bytes
	for _, e := range entries { // behind the tree's back, so each entry that is read adds a byte
		e.Now.Data = []byte{0}
	}
	if read := tree.totalsUnder("1").ordinary.Bytes - before; read == 0 || read > 2*fullKeyNode {
		t.Errorf("%d of 1000 entries were read, want those of two leaves", read)
	}
}
