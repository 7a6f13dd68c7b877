package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	probePause = 10 * time.Millisecond // after each call
	gapLimit   = 3 * time.Minute       // of any wait in the command gaps
)

// probe is one small call.
type probe func(context.Context, *client.Client) error

func writeSmall(ctx context.Context, c *client.Client) error {
	_, err := c.Put(ctx, "probe", load.RandomValue(256))
	return err
}

// newRenewer returns a probe that renews a lease. If it has none, it acquires one.
func newRenewer() probe {
	var resource, leaseID string
	return func(ctx context.Context, c *client.Client) error {
		if leaseID != "" {
			_, err := c.Renew(ctx, resource, leaseID, 0)
			if _, ended := errors.AsType[*client.NotHolderError](err); !ended {
				return err
			}
		}
		resource, leaseID = fmt.Sprint("probes/", time.Now().UnixNano()), ""
		granted, err := c.Acquire(ctx, resource, wire.Acquire{Holder: "bench", TTLMs: time.Hour.Milliseconds()})
		if err == nil {
			leaseID = granted.LeaseID
		}
		return err
	}
}

// measureGaps calls p with its own client, and returns the longest time between two successes. It ends
// with the first success after over is closed, so a gap at the end counts in full.
func measureGaps(ctx context.Context, config client.Config, p probe, over <-chan struct{}) (longest time.Duration, _ error) {
	c, err := client.New(config)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	for last := time.Now(); ; {
		err := p(ctx, c)
		gap := time.Since(last)
		if err == nil {
			longest, last = max(longest, gap), time.Now()
			select {
			case <-over:
				return longest, nil
			default:
			}
		} else if gap > gapLimit {
			return 0, fmt.Errorf("no small call has succeeded for %s: %w", gapLimit, err)
		}
		if err := sleep(ctx, probePause); err != nil {
			return 0, err
		}
	}
}

// until waits for a condition, for at most gapLimit.
func until(ctx context.Context, what string, holds func() bool) error {
	for end := time.Now().Add(gapLimit); !holds(); {
		if time.Now().After(end) {
			return fmt.Errorf("waited %s for %s", gapLimit, what)
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
