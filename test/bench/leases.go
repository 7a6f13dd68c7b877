package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	liveLeases   = 100_000
	leaseClients = 4
	leaseTTL     = 15 * time.Second
)

// leases measures how much of their rate writes keep while Go clients renew many leases.
func leases(ctx context.Context, o *options) error {
	s, err := newFencekv(o.fencekv, o.data)
	if err != nil {
		return err
	}
	defer s.remove()
	defer s.stop()
	if err := s.start(ctx); err != nil {
		return err
	}
	writes := work{kind: fencedWrite, clients: 256, duration: o.duration, keys: 1000, size: 256}
	alone, err := measure(ctx, s, writes)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	held, err := takeLeases(ctx, s.http)
	if err != nil {
		return err
	}
	beside, err := measure(ctx, s, writes)
	if err != nil {
		return err
	}
	t := &table{}
	fmt.Fprintf(t, "%d Go clients hold %d leases of %s.\n%s\n\n", leaseClients, liveLeases, leaseTTL, machine())
	t.head("", "measured")
	t.row("fenced writes a second at 256 callers, without / with leases", fmt.Sprintf("%.0f / %.0f", alone.PerSecond, beside.PerSecond))
	t.row("share of their rate that writes keep", fmt.Sprintf("%.2f", beside.PerSecond/alone.PerSecond))
	t.row("p99 of the writes in ms, without / with leases", fmt.Sprintf("%.0f / %.0f", alone.P99, beside.P99))
	if err := measureRenewals(ctx, s, t); err != nil {
		return err
	}
	lost := 0
	for _, l := range held {
		if l.Context().Err() != nil {
			lost, err = lost+1, context.Cause(l.Context())
		}
	}
	t.row("lost leases / failed writes / elections", fmt.Sprintf("%d / %d / %d", lost, beside.Errors, beside.Elections))
	os.Stdout.Write(t.Bytes())
	if err != nil || o.docs == "" {
		return err
	}
	return splice(o.docs, "leases", t.Bytes())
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
	failures := make([]error, 256)
	var next atomic.Int64
	var callers sync.WaitGroup
	for caller := range failures {
		callers.Go(func() {
			for i := next.Add(1) - 1; i < liveLeases && failures[caller] == nil; i = next.Add(1) - 1 {
				held[i], failures[caller] = clients[i%leaseClients].Lock(ctx, fmt.Sprint("leases/", i), client.LockOptions{TTL: leaseTTL})
			}
		})
	}
	callers.Wait()
	return held, cmp.Or(failures...)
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
