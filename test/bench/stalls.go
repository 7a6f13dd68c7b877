package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// stallSeries is the runs of one store in the command stalls.
type stallSeries struct {
	series
	disks [][]diskWork // by run and node; nil for etcd
}

// stalls lets large writes arrive at a large store, whose nodes take snapshots meanwhile.
func stalls(ctx context.Context, o *options) error {
	builds, err := o.builds(ctx)
	if err != nil {
		return err
	}
	p := &peersRun{options: *o, setting: loopback}
	var starters []func() (store, error)
	for _, b := range builds {
		starters = append(starters, func() (store, error) { return p.startFencekv(ctx, b.name, b.binary, nil) })
	}
	if slices.Contains(o.peers, "etcd") {
		starters = append(starters, func() (store, error) { return p.startEtcd(ctx, nil) })
	}
	w := o.largeWrites()
	w.rate, w.warmup, w.duration = cmp.Or(o.rate, 200), warmup, o.duration
	w.clients = int(2 * w.rate) // so a write finds a free caller during a stall of up to two seconds
	var all []*stallSeries
	for _, start := range starters {
		s, err := start()
		if s != nil {
			defer discard(s)
		}
		if err == nil {
			err = o.fillLarge(ctx, s)
		}
		if err != nil {
			return err
		}
		all = append(all, &stallSeries{series: series{store: s, work: w}})
	}
	order := slices.Clone(all)
	for range o.rounds {
		for _, s := range order {
			if err := s.addStallRun(ctx, o.profiles); err != nil {
				return err
			}
		}
		slices.Reverse(order)
	}
	return errors.Join(o.reportStalls(all), checkCompacted(all))
}

// addStallRun measures one run, and leaves the store idle and at its first size.
func (s *stallSeries) addStallRun(ctx context.Context, profiles string) error {
	if e, isEtcd := s.store.(*etcd); isEtcd {
		if err := s.addRun(ctx, profiles); err != nil {
			return err
		}
		if err := e.keepNewest(ctx, keptValues*s.work.keys); err != nil {
			return fmt.Errorf("compact etcd: %w", err)
		}
		return settle(ctx, e)
	}
	watch := watchDisks(s.store.processes())
	err := s.addRun(ctx, profiles)
	nodes := watch.stop()
	if err != nil {
		return err
	}
	s.disks = append(s.disks, nodes)
	total := totalOf(nodes)
	fmt.Fprintf(os.Stderr, "         max %.0f ms, %d snapshots, %d segments deleted\n", s.runs[len(s.runs)-1].Max, total.snapshots, total.segments)
	return settle(ctx, s.store)
}

func checkCompacted(all []*stallSeries) error {
	for _, s := range all {
		for run, nodes := range s.disks {
			if !allCompacted(nodes) {
				return fmt.Errorf("in run %d of %s, a node took no snapshot or deleted no segment. Raise -duration", run+1, s.store.name())
			}
		}
	}
	return nil
}

func (o *options) reportStalls(all []*stallSeries) error {
	last := all[len(all)-1]
	t := &table{}
	fmt.Fprintf(t, "%.0f writes of 64 KiB a second into a store of %d MB, timed from their planned arrival. Medians of %d runs of %s. "+
		"Snapshots and segments are those of all nodes. %s\n\n", last.work.rate, o.megabytes, o.rounds, o.duration, machine())
	t.head("store", "p50 ms", "p99 ms", "p99 ÷ "+last.store.name(), "max ms", "p99 of each run", "snapshots", "segments deleted",
		"failed or not sent", "elections")
	for _, s := range all {
		var slow, snapshots, segments []string
		for _, r := range s.runs {
			slow = append(slow, fmt.Sprintf("%.0f", r.P99))
		}
		for _, nodes := range s.disks {
			total := totalOf(nodes)
			snapshots, segments = append(snapshots, fmt.Sprint(total.snapshots)), append(segments, fmt.Sprint(total.segments))
		}
		t.row(s.store.name(), fmt.Sprintf("%.1f", s.median(p50)), fmt.Sprintf("%.1f", s.median(p99)), s.showRatio(&last.series, p99),
			fmt.Sprintf("%.0f", s.median(slowest)),
			strings.Join(slow, ", "), strings.Join(snapshots, ", "), strings.Join(segments, ", "), failures(&s.series), elections(&s.series))
	}
	return t.publish(o.reports, "stalls")
}
