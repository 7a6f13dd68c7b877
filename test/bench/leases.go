package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	liveLeases   = 100_000
	leaseClients = 4
	leaseTTL     = 15 * time.Second
)

// leases measures how much of their rate writes keep while Go clients renew many leases.
func leases(ctx context.Context, o *options) error {
	s, err := startFencekv(ctx, o)
	if err != nil {
		return err
	}
	defer discard(s)
	// Writes get slower until the store has as many request records as it keeps.
	writes := work{kind: fencedWrite, clients: 256, duration: time.Hour, count: fsm.DefaultSettings().MaxRequests, keys: 1000, size: 256}
	if _, err := s.run(ctx, writes); err != nil {
		return err
	}
	writes.duration, writes.count = o.duration, 0
	t := &table{}
	fmt.Fprintf(t, "%d Go clients hold %d leases of %s.\n%s\n\n", leaseClients, liveLeases, leaseTTL, machine())
	t.head("", "measured")
	before, err := measure(ctx, s, writes)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	held, err := takeLeases(ctx, s.http)
	if err != nil {
		return err
	}
	if err := measureRenewals(ctx, s, t); err != nil {
		return err
	}
	with, err := measure(ctx, s, writes)
	if err != nil {
		return err
	}
	// This fails if the client or the store has ended a lease.
	if err := forEachLease(func(i int64) error { return cmp.Or(context.Cause(held[i].Context()), held[i].Release(ctx)) }); err != nil {
		return err
	}
	// A run after the release would be no fair comparison, because the fences stay and slow it down.
	t.row("fenced writes a second at 256 callers: without / with the leases", fmt.Sprintf("%.0f / %.0f", before.PerSecond, with.PerSecond))
	t.row("their p99 in ms", fmt.Sprintf("%.0f / %.0f", before.P99, with.P99))
	t.row("share of the rate that writes keep (target: 0.8)", fmt.Sprintf("%.2f", with.PerSecond/before.PerSecond))
	t.row("failed writes / elections with leases", fmt.Sprintf("%d / %d", with.Errors, with.Elections))
	return t.publish(o.reports, "leases")
}

// takeLeases takes the locks. Their clients renew them until ctx ends.
func takeLeases(ctx context.Context, endpoints []string) (held []*client.Lease, err error) {
	clients := make([]*client.Client, leaseClients)
	for i := range clients {
		if clients[i], err = client.New(client.Config{Endpoints: endpoints}); err != nil {
			return nil, err
		}
	}
	held = make([]*client.Lease, liveLeases)
	return held, forEachLease(func(i int64) (err error) {
		held[i], err = clients[i%leaseClients].Lock(ctx, fmt.Sprint("leases/", i), client.LockOptions{TTL: leaseTTL, Holder: "bench"})
		return err
	})
}

// forEachLease calls do with the number of each lease, from 256 callers.
func forEachLease(do func(i int64) error) error {
	failures := make([]error, 256)
	var next atomic.Int64
	var callers sync.WaitGroup
	for caller := range failures {
		callers.Go(func() {
			for i := next.Add(1) - 1; i < liveLeases && failures[caller] == nil; i = next.Add(1) - 1 {
				failures[caller] = do(i)
			}
		})
	}
	callers.Wait()
	return cmp.Or(failures...)
}

// measureRenewals adds to t what it costs to renew each lease once. Nothing else may run, so that
// each revision is a renewal.
func measureRenewals(ctx context.Context, s *fencekv, t *table) error {
	const period = leaseTTL / 3
	var status [2]wire.Status
	var nodes [2]usage
	var own [2]time.Duration
	for i := range 2 {
		time.Sleep(time.Duration(i) * period)
		var self syscall.Rusage
		var err error
		nodes[i], err = usageOf(s.processes())
		err = errors.Join(err, s.get(ctx, s.http[0]+wire.RouteStatus, &status[i]), syscall.Getrusage(syscall.RUSAGE_SELF, &self))
		if err != nil {
			return err
		}
		own[i] = time.Duration(self.Utime.Nano() + self.Stime.Nano())
	}
	renewals := float64(status[1].Revision - status[0].Revision)
	entries := float64(status[1].AppliedIndex - status[0].AppliedIndex)
	micros := func(cpu time.Duration) float64 { return float64(cpu.Microseconds()) / renewals }
	t.row("without writes: renewals / log entries a second", fmt.Sprintf("%.0f / %.0f", renewals/period.Seconds(), entries/period.Seconds()))
	t.row("without writes: CPU for a renewal in µs, three nodes / client", fmt.Sprintf("%.0f / %.0f", micros(nodes[1].since(nodes[0]).cpu), micros(own[1]-own[0])))
	return nil
}
