package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// killAfter is how long the load runs before each kill. The times differ, so that the kills come at
// different distances from the newest snapshot.
var killAfter = []time.Duration{2 * time.Second, 14 * time.Second, 5 * time.Second, 11 * time.Second, 8 * time.Second}

// restart fills a cluster and measures its memory. Then it kills all nodes under load, several
// times, and measures how long it takes until a write is acknowledged again.
func restart(ctx context.Context, o *options) error {
	s, err := startFencekv(ctx, o, "--request-retention", "24h")
	if err != nil {
		return err
	}
	defer discard(s)
	filled, err := s.run(ctx, work{kind: fencedWrite, clients: 256, duration: time.Hour, count: o.keys, keys: o.keys, inOrder: true, size: 256})
	if err != nil {
		return err
	}
	if filled.Errors > 0 {
		return fmt.Errorf("%d writes failed", filled.Errors)
	}
	full, err := usageOf(s.processes())
	if err != nil {
		return err
	}
	perKey := func(resident int) string { return fmt.Sprintf("%d bytes", int64(resident)/3/o.keys) }
	fmt.Fprintf(os.Stderr, "filled at %.0f writes a second, %s for each key\n", filled.PerSecond, perKey(full.resident))

	var times []float64
	most, peak := 0, 0
	for _, after := range killAfter {
		loaded, err := killUnderLoad(ctx, s, after)
		if err != nil {
			return err
		}
		begin := time.Now()
		if err := s.start(ctx); err != nil {
			return err
		}
		took := time.Since(begin).Seconds()
		started, err := usageOf(s.processes())
		if err != nil {
			return err
		}
		peak = max(peak, started.resident)
		times, most = append(times, took), max(most, loaded.resident)
		fmt.Fprintf(os.Stderr, "killed after %s with %s for each key, restarted in %.2f s\n", after, perKey(loaded.resident), took)
	}

	t := &table{}
	fmt.Fprintf(t, "%s\n\n", machine())
	t.head(fmt.Sprintf("%d keys of 256 bytes and their request records", o.keys), "")
	t.row("writing each key once, fenced, 256 callers", fmt.Sprintf("%.0f a second", filled.PerSecond))
	t.row("slowest of those writes", fmt.Sprintf("%.0f ms", filled.Max))
	t.row("resident memory for each key after that, mean of the nodes", perKey(full.resident))
	t.row("the same under further load, the most at any kill", perKey(most))
	t.row("the same at the end of a restart, before the first collection", perKey(peak))
	t.row(fmt.Sprintf("restart to the first acknowledged write, median of %d", len(times)), fmt.Sprintf("%.2f s", median(times)))
	t.row("slowest of those restarts", fmt.Sprintf("%.2f s", slices.Max(times)))
	return t.publish(o.reports, "restart")
}

// killUnderLoad writes at the full rate for a while and then kills all nodes. It returns what they
// used just before. It writes to few keys, so that the store keeps its size. Each call needs
// another prefix, because the load before it could not release its lock.
func killUnderLoad(ctx context.Context, s *fencekv, after time.Duration) (usage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := s.bench(ctx, "bench", "put", "--prefix", "kill-"+after.String(), "--clients", "256", "--keys", "256",
			"--value-size", "256", "--duration", "1h", "-o", "json")
		ended <- err
	}()
	select {
	case err := <-ended:
		return usage{}, errors.Join(errors.New("the load ended before the kill"), err)
	case <-time.After(after):
	}
	used, err := usageOf(s.processes())
	s.stop()
	cancel()
	<-ended
	return used, err
}
