package main

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"
)

const (
	largeValue = 64 << 10
	keptValues = 9   // of a key, by default
	largeRate  = 200 // writes a second
)

// large measures how long steady writes of 64 KiB wait in a store that has the size of -megabytes.
func large(ctx context.Context, o *options) error {
	w := o.largeWrites()
	w.prefix, w.rate, w.clients, w.duration = "bench", cmp.Or(o.rate, largeRate), usualInFlight, o.duration
	c := lineup{
		title:  fmt.Sprintf("%.0f fenced writes of 64 KiB a second", w.rate),
		labels: []string{"median ms", "p99 ms", "longest ms", "µs of all nodes' processor time for each"},
	}
	return c.publish(ctx, o, "large", func(s store, found figures) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		put, err := s.(plainStore).putter(ctx, footprintFill{size: largeValue, fenced: true})
		if err != nil {
			return err
		}
		write := func(ctx context.Context, _ int, key string) error { return put(ctx, key) }
		fill := work{clients: 16, duration: time.Hour, count: keptValues * w.keys, keys: w.keys, inOrder: true}
		if err := checkComplete(fill.loop(ctx, write)); err != nil {
			return err
		}
		if err := settle(ctx, s); err != nil {
			return err
		}
		var r result
		cpu, err := cpuDuring(s, func() error {
			r, err = w.loop(ctx, write)
			return checkComplete(r, err)
		})
		for i, figure := range []float64{r.P50, r.P99, r.Max, 1000 * cpu / float64(r.Operations)} {
			found[c.labels[i]] = append(found[c.labels[i]], figure)
		}
		return err
	})
}

// largeWrites returns writes of 64 KiB to so many keys that their kept values have the size of -megabytes.
// So a full store keeps its size.
func (o *options) largeWrites() work {
	return work{kind: fencedWrite, prefix: "large", size: largeValue, keys: max(1, o.megabytes*1e6/(keptValues*largeValue))}
}

// fillLarge gives a store the size of -megabytes, and lets it settle.
func (o *options) fillLarge(ctx context.Context, s store) error {
	w := o.largeWrites()
	w.clients = 16
	for range keptValues {
		if err := fillKeys(ctx, s, w); err != nil {
			return err
		}
	}
	return settle(ctx, s)
}

// settle waits until a store has no work left, which would otherwise fall into the next run.
func settle(ctx context.Context, s store) error {
	const (
		window   = 1200 * time.Millisecond // a node looks every second whether a snapshot is due
		idleTime = window / 10             // of all members together
	)
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
		before, err := usageOf(s.processes())
		if err != nil {
			return err
		}
		if err := sleep(ctx, window); err != nil {
			return err
		}
		after, err := usageOf(s.processes())
		if err != nil {
			return err
		}
		if after.since(before).cpu <= idleTime && !writesSnapshot(s) {
			syscall.Sync()
			return nil
		}
	}
	return fmt.Errorf("%s is still busy two minutes after its load", s.name())
}
