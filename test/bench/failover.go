package main

import (
	"context"
	"time"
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
	leader.Kill()
	start := time.Now()
	took, err := nextWrite(ctx, s, others, start)
	if err != nil {
		return 0, err
	}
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

// nextWrite sends a write to every member every 20 ms, each try for itself, so that
// neither store's way of waiting for a leader hides how soon there is one.
func nextWrite(ctx context.Context, s store, members []int, start time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	worked := make(chan time.Duration, 1)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case took := <-worked:
			return took, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-tick.C:
			go func() {
				if s.poke(ctx, members) == nil {
					select {
					case worked <- time.Since(start):
					default:
					}
				}
			}()
		}
	}
}
