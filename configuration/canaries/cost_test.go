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

// withFailedHosts returns a store in which each host is a service, and has refused the same write.
func withFailedHosts(t testing.TB, hosts int) (*testStore, *Index, *Keeper) {
	w := newTestStore(t)
	node := &Index{Recent: w.recent}
	keeper := &Keeper{Index: node, Since: w.now}
	w.put("app/mode")
	var all []*testConsumer
	for n := range hosts {
		all = append(all, w.start(fmt.Sprintf("hosts/h%d/", n), "app/"))
		w.settle(keeper)
	}
	w.put("app/mode")
	w.settle(keeper)
	for _, c := range all {
		w.report(node, c, wire.ConsumerRefused)
	}
	w.settle(keeper)
	return w, node, keeper
}

// askAsNewHost is the first request of a service that has no record yet.
func (w *testStore) askAsNewHost(node *Index) Verdict {
	service := newService("", []string{"hosts/new/", "app/"})
	return node.Verdict(w.s, service, Caller{Key: service.reports() + "new", Life: Starts, Now: w.now})
}

func BenchmarkBesideFailedServices(b *testing.B) {
	for _, hosts := range []int{30, 300} {
		w, node, keeper := withFailedHosts(b, hosts)
		w.start("other/")
		w.settle(keeper)
		run := func(name string, task func()) {
			b.Run(fmt.Sprintf("%s/%d", name, hosts), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					task()
				}
			})
		}
		run("start", func() { w.askAsNewHost(node) })
		run("status of a failed service", func() { List(w.s, "hosts/h1/", w.now, readsAll) })
		run("status of another service", func() { List(w.s, "other/", w.now, readsAll) })
		w.put("app/mode")
		run("start after the correction", func() { w.askAsNewHost(node) })
	}
}

func readsAll(string) bool { return true }

// If this fails, a bad write on many hosts makes each start and each status slow, in the midst of the incident.
func TestCostOfFailedServices(t *testing.T) {
	costs := func(hosts int) (start, status int) {
		w, node, _ := withFailedHosts(t, hosts)
		if w.askAsNewHost(node).Hold == nil {
			t.Fatal("a new host gets the failed write")
		}
		return int(testing.AllocsPerRun(3, func() { w.askAsNewHost(node) })),
			int(testing.AllocsPerRun(3, func() { List(w.s, "other/", w.now, readsAll) }))
	}
	fewStart, fewStatus := costs(10)
	manyStart, manyStatus := costs(110)
	if each := (manyStart - fewStart) / 100; each > 3 {
		t.Errorf("each failed service costs a start %d allocations", each)
	}
	if each := (manyStatus - fewStatus) / 100; each > 1 {
		t.Errorf("each failed service costs the status of another %d allocations", each)
	}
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
