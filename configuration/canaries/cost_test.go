package canaries

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/packing"
)

func allocationsOf(task func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	task()
	runtime.ReadMemStats(&after)
	return int(after.Mallocs - before.Mallocs)
}

// costOfWrite takes a write through the canary of one service, and returns the allocations of each step. Other
// services have the same last layer. To read a packed entry takes an allocation.
func costOfWrite(t *testing.T, otherServices, keys int) map[string]int {
	defer packing.From(packing.From(1))
	w := newTestStore(t)
	node := &Index{Recent: w.recent}
	keeper := &Keeper{Index: node, Since: w.now}
	for n := range keys {
		w.put(fmt.Sprint("own/", n))
		w.put(fmt.Sprint("shared/", n))
	}
	for n := range otherServices {
		w.start(fmt.Sprintf("other/%d/", n), "shared/")
	}
	follower, canary := w.start("own/", "shared/"), w.start("own/", "shared/")
	w.settle(keeper)
	costs := map[string]int{}
	measure := func(name string, task func()) { // the cheapest try is free of first uses and of the runtime's work
		if cost := allocationsOf(task); costs[name] == 0 || cost < costs[name] {
			costs[name] = cost
		}
	}
	round := func(after string, wantUpdates int) {
		var updates []Update
		measure("a round after "+after, func() { updates = keeper.Plan(w.s, w.now) })
		if len(updates) != wantUpdates {
			t.Fatalf("after %s, the leader updates %d records, want %d", after, len(updates), wantUpdates)
		}
		w.store(updates)
	}
	verdict := func(after string, wantHold bool) {
		var v Verdict
		measure("a verdict after "+after, func() { v = w.verdict(node, w.s, follower) })
		if isHeld := v.Hold != nil; isHeld != wantHold {
			t.Fatalf("after %s, a write is held: %t, want %t", after, isHeld, wantHold)
		}
	}
	for range 3 {
		w.put("own/0")
		verdict("the write", true)
		round("the write", 1)
		verdict("the canary is named", true)
		w.report(node, canary, wire.ConsumerHealthy)
		round("the pass", 1)
		verdict("the pass", false)
		w.report(node, follower, wire.ConsumerHealthy)
		round("a report", 0)
	}
	return costs
}

// If this fails, each request and each report pays for all services on its layer, or for all keys.
func TestCostOfWriteDependsOnlyOnItsService(t *testing.T) {
	small := costOfWrite(t, 10, 10)
	for what, large := range map[string]map[string]int{
		"490 other services": costOfWrite(t, 500, 10),
		"490 keys":           costOfWrite(t, 10, 500),
	} {
		for step, cost := range large {
			if cost > small[step]+50 {
				t.Errorf("%s raise the allocations of %s from %d to %d", what, step, small[step], cost)
			}
		}
	}
}
