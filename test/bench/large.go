package main

import (
	"context"
	"fmt"
	"syscall"
	"time"
)

const (
	largeValue = 64 << 10
	keptValues = 9 // of a key, by default
)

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
