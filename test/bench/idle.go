package main

import (
	"context"
	"time"
)

// idleAfter is how long a new cluster gets to finish its start.
const idleAfter = 3 * time.Second

// idle measures the processor time of a cluster that has no callers.
func idle(ctx context.Context, o *options) error {
	const label = "ms of processor time a second, for all nodes together"
	wait := func(d time.Duration) error {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
		return ctx.Err()
	}
	return lineup{title: "an idle cluster", labels: []string{label}}.publish(ctx, o, "idle", func(s store, found figures) error {
		if err := wait(idleAfter); err != nil {
			return err
		}
		used, err := cpuDuring(s, func() error { return wait(o.duration) })
		found[label] = append(found[label], used/o.duration.Seconds())
		return err
	})
}
