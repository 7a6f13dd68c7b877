package main

import (
	"cmp"
	"context"
	"time"

	"github.com/fencekv/fencekv/client"
)

// failover kills the leader, and measures how long it takes until another member acknowledges a write.
func failover(ctx context.Context, s store) (time.Duration, error) {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return 0, err
	}
	var others []int
	for i, p := range s.processes() {
		if p != leader {
			others = append(others, i)
		}
	}
	write := func() error {
		return overlap(ctx, 20*time.Millisecond, func(ctx context.Context) error { return s.poke(ctx, others) })
	}
	if ours, ok := s.(*fencekv); ok { // one call, so that the client's own pauses count
		c, err := client.New(ours.config)
		if err != nil {
			return 0, err
		}
		defer c.Close()
		write = func() error {
			_, err := c.Put(ctx, "poke", []byte("x"))
			return err
		}
		if err := cmp.Or(write(), write()); err != nil { // the second one goes to the leader
			return 0, err
		}
	}
	start := time.Now()
	leader.Kill()
	if err := write(); err != nil {
		return 0, err
	}
	took := time.Since(start)
	if err := leader.Start(); err != nil {
		return 0, err
	}
	// The cluster is whole again when the member that was killed takes writes.
	for i, p := range s.processes() {
		if p == leader {
			return took, await(time.Minute, func() error { return s.poke(ctx, []int{i}) })
		}
	}
	return took, nil
}
