package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
)

// A snapshot doesn't have Policy.RolloutBytes. If this fails, a node that has restarted counts other bytes, and
// so refuses other reports than the rest of its cluster.
func TestRolloutBytesSurviveSnapshots(t *testing.T) {
	fsm.ShortenStrides(t, 1, fsm.TaskCountRollouts)
	rng, w, counted := rand.New(rand.NewPCG(1, 2)), newLevel3(t), 0
	one := func(names ...string) string { return names[rng.IntN(len(names))] }
	for step := range 400 {
		tree, lease := one("app/", "app/db/"), fmt.Sprint("lease", step)
		key := "rollouts/" + tree + one("@consumers/a", "@consumers/b", "web/0", "@rollout")
		ops := []fsm.Op{
			&fsm.SetPolicy{Prefix: tree, MaxKeys: rng.Int64N(3)},
			&fsm.SetPolicy{Prefix: "rollouts/", RetentionMs: rng.Int64N(2) * dayMs},
			&fsm.Put{Key: key, Value: []byte(lease), Token: newestToken(w.s, key)},
			&fsm.Delete{Key: key, Token: newestToken(w.s, key)},
			&fsm.Erase{Key: key},
			putWithTTL(key, lease, lease),
			&fsm.Acquire{Resource: key, Holder: "A", LeaseID: lease, Node: "n1", TTLMs: 2_000, WaitMs: 5_000, Put: &fsm.Put{Key: key}},
		}
		w.next(ops[rng.IntN(len(ops))])
		if rng.IntN(6) == 0 {
			w.pass([]int64{2_000, 2_000, dayMs}[rng.IntN(3)])
		}
		running := slices.Collect(w.s.Policies())
		if diff := cmp.Diff(running, slices.Collect(reread(t, w.s).Policies())); diff != "" {
			t.Fatalf("policies after step %d (-running +restarted):\n%s", step, diff)
		}
		if len(running) > 0 && running[0].RolloutBytes > 0 {
			counted++
		}
	}
	if counted < 100 {
		t.Errorf("only %d steps had bytes to count", counted)
	}
}
