package main

import (
	"context"
	"fmt"
	"time"
)

// The long rows run once, with one cluster at a time, so that no other store is busy meanwhile.
const (
	heldTime   = 5 * time.Minute
	heldTarget = 0.8 // of the rate without access control

	memoryKeys      = 500_000
	memoryRate      = 2_500
	memoryTime      = 150 * time.Second
	memoryTarget    = 1.3  // times etcd's
	memoryP99Target = 0.28 // likewise
)

// measureLong runs the long rows, and adds their tables to the report.
func (p *peersRun) measureLong(ctx context.Context, keys *credentials) error {
	if p.wants("held", p.setting == loopback, false) {
		if err := p.measureHeld(ctx, keys); err != nil {
			return err
		}
	}
	if p.wants("memory", p.setting == zones, false) {
		return p.measureMemory(ctx, keys)
	}
	return nil
}

// alone starts a store, passes it to use, and discards it.
func alone(start func() (store, error), use func(store) error) error {
	s, err := start()
	if s != nil {
		defer discard(s)
	}
	if err != nil {
		return err
	}
	return use(s)
}

// measureHeld lets one principal write for longer than the request records could absorb. The open cluster
// runs before and after it, because the speed of a machine drifts.
func (p *peersRun) measureHeld(ctx context.Context, keys *credentials) error {
	var all series
	for _, keys := range []*credentials{nil, keys, nil} {
		if all.work = p.workOf(rows[0], 64); keys != nil {
			all.work.duration = heldTime
		} else {
			all.work.duration = heldTime / 10
		}
		start := func() (store, error) { return p.startFencekv(ctx, "fencekv", p.fencekv, keys) }
		if err := alone(start, func(s store) error { all.store = s; return all.addRun(ctx, "") }); err != nil {
			return err
		}
	}
	held, open := all.runs[1].PerSecond, (all.runs[0].PerSecond+all.runs[2].PerSecond)/2
	fmt.Fprintf(&p.long, "\nOne principal with 64 callers writes for %s, with TLS and default settings.\n\n", heldTime)
	p.long.head("a second", "without access control", "share", "failed", "target")
	p.long.row(fmt.Sprintf("%.0f", held), fmt.Sprintf("%.0f", open), fmt.Sprintf("%.2f", held/open), failures(&all),
		verdict(fmt.Sprint("≥ ", heldTarget), held/open >= heldTarget))
	return nil
}

// measureMemory fills each store, and then overwrites its keys at a fixed rate.
func (p *peersRun) measureMemory(ctx context.Context, keys *credentials) error {
	fmt.Fprintf(&p.long, "\n%d keys, after %s of %d fenced writes a second, with TLS and credentials.\n\n", memoryKeys, memoryTime, memoryRate)
	p.long.head("store", "resident MB of the largest node", "p50 ms", "p99 ms", "longest ms", "failed or not sent")
	var megabytes, slow []float64
	for _, start := range p.starters(ctx, keys) {
		err := alone(start, func(s store) error {
			w := p.workOf(rows[0], usualInFlight)
			w.keys = memoryKeys
			if err := fillKeys(ctx, s, w); err != nil {
				return err
			}
			w.rate, w.duration = memoryRate, memoryTime
			run := series{store: s, work: w}
			if err := run.addRun(ctx, ""); err != nil {
				return err
			}
			largest, err := largestResident(s)
			r := run.runs[0]
			megabytes, slow = append(megabytes, largest), append(slow, r.P99)
			p.long.row(s.name(), fmt.Sprintf("%.0f", largest), fmt.Sprintf("%.1f", r.P50), fmt.Sprintf("%.1f", r.P99), fmt.Sprintf("%.0f", r.Max), failures(&run))
			return err
		})
		if err != nil {
			return err
		}
	}
	if last := len(slow) - 1; last > 0 {
		atMost := func(ratio, target float64) string {
			return verdict(fmt.Sprintf("%.2f, ≤ %g", ratio, target), ratio <= target)
		}
		p.long.row("first ÷ last", atMost(megabytes[0]/megabytes[last], memoryTarget), "", atMost(slow[0]/slow[last], memoryP99Target), "", "")
	}
	return nil
}

// largestResident returns the megabytes of the member that has the most memory.
func largestResident(s store) (megabytes float64, err error) {
	for i := range s.processes() {
		used, err := usageOf(s.processes()[i : i+1])
		if err != nil {
			return 0, err
		}
		megabytes = max(megabytes, float64(used.resident)/1e6)
	}
	return megabytes, nil
}
