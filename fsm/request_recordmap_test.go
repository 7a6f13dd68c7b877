package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// TestRecordMap: each record is found under its own key even if hashes collide, and a map does not
// change with its copies. Otherwise a resend would take effect twice, or get another's answer.
func TestRecordMap(t *testing.T) {
	hashes := map[string]func(string) uint64{
		"sound":       hashRecordKey,
		"few buckets": func(key string) uint64 { return hashRecordKey(key) & (3<<32 | 1<<10 | 1<<5 | 1) },
		"useless":     func(string) uint64 { return 7 },
	}
	for name, hash := range hashes {
		t.Run(name, func(t *testing.T) {
			check := func(table recordList) {
				t.Helper()
				want := map[string]*Record{}
				for r := range table.byAge.all() {
					want[r.Key] = r
				}
				for i := range 40 {
					if key := fmt.Sprint(i); table.find(key) != want[key] {
						t.Fatalf("key %q has %v, want %v", key, table.find(key), want[key])
					}
				}
			}
			rng, table := rand.New(rand.NewPCG(1, 2)), newRecordList()
			table.byKey.hash = hash
			table.byAge.oldest, table.byAge.next = math.MaxUint32-500, math.MaxUint32-500 // a recordRef overflows
			for range 1_000 {
				before := table
				table = before.copy()
				for range rng.IntN(8) {
					if key := fmt.Sprint(rng.IntN(40)); table.find(key) == nil {
						table.add(Record{Key: key})
					} else {
						table.pop()
					}
				}
				check(table)
				check(before)

				loaded := table.copy()
				loaded.byKey = recordMap{hash: hash}
				if !loaded.byKey.load(&loaded.byAge) {
					t.Fatal("load found a key twice")
				}
				if loaded.byAge.len() > 0 {
					loaded.pop()
				}
				check(loaded)
				if first := loaded.byAge.first(); first != nil {
					loaded.byAge.push(*first)
					if (&recordMap{hash: hash}).load(&loaded.byAge) {
						t.Fatalf("load accepted key %q twice", first.Key)
					}
				}
			}
		})
	}
}
