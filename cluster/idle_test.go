package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// TestIdleClusterCleansUp: if this fails, an idle cluster keeps old records in memory, or fills its
// log while it removes them.
func TestIdleClusterCleansUp(t *testing.T) {
	var slept atomic.Int64
	begun := time.Now()
	n := startAlone(t, raft.NewInmemStore(), func(cfg *Config) {
		cfg.Elapsed = func() time.Duration { return time.Since(begun) + time.Duration(slept.Load()) }
	})
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to lead", n.IsLeader)
	propose := func(id string, op fsm.Op) fsm.Decision {
		t.Helper()
		d, err := n.Propose(t.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: id}, op))
		if err != nil || d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%s: %+v, %v", id, d, err)
		}
		return d
	}
	held := propose("lock", &fsm.Acquire{Resource: "jobs/17/", Holder: "A", LeaseID: "a", TTLMs: 10_000})
	propose("put", &fsm.Put{Key: "jobs/17/result", Value: []byte("v"), Token: held.Token})
	propose("delete", &fsm.Delete{Key: "jobs/17/result", Token: held.Token})
	before := n.store.Head.Load().Index
	for range 2 { // the lease lapses, and a day later nobody can need its fence any more
		slept.Add(int64(25 * time.Hour))
		clock := n.store.Head.Load().ClockMs + (24 * time.Hour).Milliseconds()
		nodetest.Await(t, "a tick", func() bool { return n.store.Head.Load().ClockMs >= clock })
	}
	state := n.store.State()
	if c := state.Counts(); c.Tombstones+c.Fences+c.Locks+c.Requests != 0 || c.Bytes != 0 {
		t.Errorf("after two idle days the store has %+v", c)
	}
	if entries := state.Index() - before; entries > 10 {
		t.Errorf("cleaning up took %d entries", entries)
	}
}

// TestNextTick: the leader commits a tick every second while there is a lease, and sometimes while
// there are old records to remove. Otherwise it commits none.
func TestNextTick(t *testing.T) {
	for name, c := range map[string]struct {
		head fsm.Head
		want int64
	}{
		"nothing to do":        {fsm.Head{ClockMs: 5_000}, 0},
		"a lease":              {fsm.Head{ClockMs: 5_000, Deadline: 60_000}, 6_000},
		"a lease that ends":    {fsm.Head{ClockMs: 5_000, Deadline: 5_100}, 5_100},
		"memory, much later":   {fsm.Head{ClockMs: 5_000, CleanupMs: 86_400_000}, 605_000},
		"memory, soon":         {fsm.Head{ClockMs: 5_000, CleanupMs: 6_000}, 16_000},
		"memory, long overdue": {fsm.Head{ClockMs: 5_000, CleanupMs: 1_000}, 15_000},
	} {
		if got := nextTick(&c.head); got != c.want {
			t.Errorf("%s: next tick at %d, want %d", name, got, c.want)
		}
	}
}
