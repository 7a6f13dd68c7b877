package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"
)

// The long rows run once, with one cluster at a time, so that no other store is busy meanwhile.
const (
	heldTime   = 5 * time.Minute
	heldTarget = 0.8 // of the rate without access control

	memoryKeys      = 500_000
	memoryRate      = 2_500
	memoryTime      = 150 * time.Second
	memoryTarget    = 0.9  // times etcd's
	memoryP99Target = 19.0 // milliseconds, unless -before gives the figure to keep
)

// measureLong runs the long rows, and adds their tables to the report.
func (p *peersRun) measureLong(ctx context.Context, keys *credentials) error {
	if err := p.measureSteady(ctx, keys); err != nil {
		return err
	}
	if p.wants("held", p.setting == loopback, false) {
		if err := p.measureHeld(ctx, keys); err != nil {
			return err
		}
	}
	if p.wants("fleet", p.setting == loopback, true) {
		t := &table{}
		if _, err := measureFleets(ctx, &p.options, keys, t); err != nil { // the table says who did not recover
			return err
		}
		p.addLong(t)
	}
	if p.wants("memory", p.setting == loopback, false) {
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
	duration := cmp.Or(p.longTime, heldTime)
	for _, keys := range []*credentials{nil, keys, nil} {
		if all.work = p.workOf(rows[0], 64); keys != nil {
			all.work.duration = duration
		} else {
			all.work.duration = duration / 10
		}
		start := func() (store, error) { return p.startFencekv(ctx, "fencekv", p.fencekv, keys) }
		if err := alone(start, func(s store) error { all.store = s; return all.addRun(ctx, "") }); err != nil {
			return err
		}
	}
	held, open := all.runs[1].PerSecond, (all.runs[0].PerSecond+all.runs[2].PerSecond)/2
	t := &table{}
	fmt.Fprintf(t, "\nOne principal with 64 callers writes for %s, with TLS and default settings.\n\n", duration)
	t.head("a second", "without access control", "share", "failed", "target")
	t.row(fmt.Sprintf("%.0f", held), fmt.Sprintf("%.0f", open), fmt.Sprintf("%.2f", held/open), failures(&all),
		verdict(fmt.Sprint("≥ ", heldTarget), held/open >= heldTarget))
	p.addLong(t)
	return nil
}

// measureMemory fills each store, and then overwrites its keys at a fixed rate.
func (p *peersRun) measureMemory(ctx context.Context, keys *credentials) error {
	duration, written := cmp.Or(p.longTime, memoryTime), min(p.keys, cmp.Or(p.written, p.keys))
	t, minutes := &table{}, &table{}
	fmt.Fprintf(t, "\n%d keys, after %s of %d fenced writes a second to %d of them, with TLS and credentials.\n\n", p.keys, duration, memoryRate, written)
	t.head("store", "resident MB of the largest node", "p50 ms", "p99 ms", "longest ms", "failed or not sent")
	megabytes, slow := map[string]float64{}, map[string]float64{}
	for _, start := range p.starters(ctx, keys) {
		err := alone(start, func(s store) error {
			w := p.workOf(rows[0], usualInFlight)
			w.keys = p.keys
			if err := fillKeys(ctx, s, w); err != nil {
				return err
			}
			w.keys, w.duration = written, duration
			run := series{store: s, work: w}
			if err := p.chooseRoute(ctx, &run); err != nil {
				return err
			}
			run.work.rate, run.work.log = memoryRate, &minuteLog{store: s}
			if err := run.addRun(ctx, ""); err != nil {
				return err
			}
			largest, err := largestResident(s)
			r := run.runs[0]
			megabytes[s.name()], slow[s.name()] = math.RoundToEven(largest), r.P99
			t.row(s.name(), fmt.Sprintf("%.0f", largest), fmt.Sprintf("%.1f", r.P50), fmt.Sprintf("%.1f", r.P99), fmt.Sprintf("%.0f", r.Max), failures(&run))
			run.work.log.write(minutes)
			return err
		})
		if err != nil {
			return err
		}
	}
	ofEtcd, mostP99 := "–", cmp.Or(slow[beforeName], memoryP99Target)
	if peer := megabytes["etcd"]; peer > 0 {
		share := megabytes["fencekv"] / peer
		ofEtcd = verdict(fmt.Sprintf("%.2f of etcd's, ≤ %g", share, memoryTarget), share <= memoryTarget)
	}
	t.row("targets", ofEtcd, "", verdict(fmt.Sprintf("≤ %.1f", mostP99), slow["fencekv"] <= mostP99), "", "")
	t.Write(minutes.Bytes())
	p.addLong(t)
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
