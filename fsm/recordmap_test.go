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
			check := func(table recordTable) {
				t.Helper()
				want := map[string]*Record{}
				for r := range table.Records() {
					want[r.Key] = r
				}
				for i := range 40 {
					if key := fmt.Sprint(i); table.findRecord(key) != want[key] {
						t.Fatalf("key %q has %v, want %v", key, table.findRecord(key), want[key])
					}
				}
			}
			rng, table := rand.New(rand.NewPCG(1, 2)), newRecordTable()
			table.byKey.hash = hash
			table.byAge.oldest, table.byAge.next = math.MaxUint32-500, math.MaxUint32-500 // a recordRef overflows
			for range 1_000 {
				before := table
				table = before.copy()
				for range rng.IntN(8) {
					if key := fmt.Sprint(rng.IntN(40)); table.findRecord(key) == nil {
						table.addRecord(Record{Key: key})
					} else {
						table.dropRecord(0, &Settings{})
					}
				}
				check(table)
				check(before)

				loaded := recordTable{byAge: table.byAge.copy(), byKey: recordMap{hash: hash}}
				if !loaded.byKey.load(&loaded.byAge) {
					t.Fatal("load found a key twice")
				}
				loaded.dropRecord(0, &Settings{})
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
