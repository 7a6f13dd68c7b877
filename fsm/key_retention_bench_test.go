package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// BenchmarkWriteBesidePolicy overwrites one key in groups of 64 commands: in a store without policies, outside
// a tree with a long history, and inside it, where the history of the key grows without end.
func BenchmarkWriteBesidePolicy(b *testing.B) {
	for _, place := range []string{"none", "outside", "inside"} {
		b.Run(place, func(b *testing.B) {
			batch, at := fsm.New().Begin(), fsm.Position{Term: 1}
			apply := func(op fsm.Op) {
				if at.Index++; at.Index%64 == 0 {
					batch.State()
				}
				if d := batch.Apply(at, &fsm.Command{Op: op}); d.Outcome != fsm.OutcomeApplied {
					b.Fatalf("%+v", d)
				}
			}
			apply(&fsm.Raise{Level: fsm.Level2})
			if place != "none" {
				apply(&fsm.SetPolicy{Prefix: "inside/", RetentionMs: dayMs})
			}
			for i := range 100_000 {
				apply(&fsm.Put{Key: fmt.Sprint("inside/app/", i%4000)})
			}
			put := &fsm.Put{Key: place + "/app/key", Value: []byte("value")}
			b.ReportAllocs()
			for b.Loop() {
				apply(put)
			}
		})
	}
}
