package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestRecordQueue: each copy of a queue contains exactly the records that were added to it,
// whichever copy was changed first.
func TestRecordQueue(t *testing.T) {
	type branch struct {
		queue recordQueue
		want  []Record
	}
	rng := rand.New(rand.NewPCG(3, 4))
	branches := []branch{{queue: newRecordQueue()}}
	check := func(b branch) {
		t.Helper()
		got := make([]Record, 0, b.queue.len())
		for r := range b.queue.all() {
			got = append(got, *r)
		}
		if !slices.Equal(got, b.want) {
			t.Fatalf("queue holds %d records, want %d, or others", len(got), len(b.want))
		}
		if first := b.queue.first(); (first == nil) != (len(b.want) == 0) || first != nil && *first != b.want[0] {
			t.Fatalf("oldest is %v of %d", first, len(b.want))
		}
	}
	for revision := range uint64(400) {
		at := rng.IntN(len(branches))
		b := branch{branches[at].queue.copy(), slices.Clone(branches[at].want)}
		for i := range uint64(rng.IntN(200)) {
			r := Record{Revision: revision, Version: i}
			b.queue.push(r)
			if kept := b.queue.at(b.queue.next - 1); *kept != r {
				t.Fatalf("pushed %v, stored %v", r, *kept)
			}
			b.want = append(b.want, r)
		}
		for range min(rng.IntN(150), len(b.want)) {
			b.queue.pop()
			b.want = b.want[1:]
		}
		for _, one := range append(branches, b) {
			check(one)
		}
		if branches = append(branches, b); len(branches) > 8 {
			branches = slices.Delete(branches, 0, 1)
		}
	}
	newest := branches[len(branches)-1]
	if blocks := uint64(newest.queue.blocks.Len()); blocks > uint64(len(newest.want))/blockLen+2 {
		t.Fatalf("%d records take %d blocks", len(newest.want), blocks)
	}
}
