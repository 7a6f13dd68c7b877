package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

const (
	liveRegistrations = 10_000
	renewalPeriod     = 1500 * time.Millisecond // of a registration
)

// registrations measures the leader's CPU time while Go clients keep many keys registered.
func registrations(ctx context.Context, o *options) error {
	t := &table{}
	fmt.Fprintf(t, "%d registrations. Each client has its own connection.\n%s\n\n", liveRegistrations, machine())
	t.head("clients", "keys at the end", "renewals a second", "log entries a second", "cores of the leader (target: 0.1)", "elections")
	for _, clients := range o.callers {
		if err := measureRegistrations(ctx, o, clients, t); err != nil {
			return fmt.Errorf("%d clients: %w", clients, err)
		}
	}
	return t.publish(o.reports, "registrations")
}

func measureRegistrations(ctx context.Context, o *options, clients int, t *table) error {
	s, err := startFencekv(ctx, o)
	if err != nil {
		return err
	}
	defer discard(s)
	stop, err := registerAll(ctx, s.config, clients)
	defer stop()
	if err != nil {
		return err
	}
	time.Sleep(2 * renewalPeriod)
	leader, _, err := s.leader(ctx)
	if err != nil {
		return err
	}
	var status [2]wire.Status
	var used [2]usage
	var at [2]time.Time
	for i := range 2 {
		time.Sleep(time.Duration(i) * o.duration)
		used[i], err = usageOf([]*local.Process{leader})
		at[i] = time.Now()
		if err := errors.Join(err, s.get(ctx, s.http[0]+wire.RouteStatus, &status[i])); err != nil {
			return err
		}
	}
	seconds := at[1].Sub(at[0]).Seconds()
	rate := func(from, to uint64) string { return fmt.Sprintf("%.0f", float64(to-from)/seconds) }
	t.row(fmt.Sprint(clients), fmt.Sprint(status[1].Counts.Keys),
		rate(status[0].Revision, status[1].Revision), rate(status[0].AppliedIndex, status[1].AppliedIndex),
		fmt.Sprintf("%.3f", used[1].since(used[0]).cpu.Seconds()/seconds), fmt.Sprint(status[1].Term-status[0].Term))
	if o.profiles != "" {
		return s.profile(ctx, o.duration, filepath.Join(o.profiles, fmt.Sprint("registrations-", clients, ".pprof")))
	}
	return nil
}

// registerAll returns when all keys are listed. They begin at random times, as real servers do, because
// renewals that are due together cost less.
func registerAll(ctx context.Context, cfg client.Config, count int) (stop func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	clients := make([]*client.Client, count)
	for i := range clients {
		if clients[i], err = client.New(cfg); err != nil {
			return func() {}, err
		}
	}
	all, failures := make([]*client.Registration, liveRegistrations), make([]error, liveRegistrations)
	var work sync.WaitGroup
	for i := range all {
		work.Go(func() {
			time.Sleep(rand.N(10 * renewalPeriod))
			if all[i], failures[i] = clients[i%count].Register("web/", fmt.Append(nil, "server-", i), client.RegisterOptions{}); all[i] != nil {
				failures[i] = all[i].Wait(ctx)
			}
		})
	}
	work.Wait()
	return func() {
		for _, r := range all {
			if r != nil {
				work.Go(func() { _ = r.Close() }) // the store is discarded next
			}
		}
		work.Wait()
		for _, c := range clients {
			c.Close()
		}
	}, cmp.Or(failures...)
}
