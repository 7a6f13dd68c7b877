package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
)

const (
	warmup    = 300 * time.Millisecond // before each measured run
	trialTime = 500 * time.Millisecond // at most, of a run that tries a route
)

// series is the same run on the same store, once in each round.
type series struct {
	store store
	work  work
	runs  []result
}

// chooseRoute tries each route in two short runs, and keeps the fastest. With -quick, it does nothing.
func (p *peersRun) chooseRoute(ctx context.Context, s *series) error {
	trial, in := s.work, p.setting
	if p.quick || trial.clients < 4 || trial.http || trial.language != nil {
		return nil
	}
	routes := []route{{to: trial.to, connections: 1}, {to: trial.to, connections: 2}, {to: trial.to, connections: 4}}
	// etcd's client normally spreads its calls over all members. Ours goes to the leader.
	// Between zones, only the leader is near the callers.
	if _, spreads := s.store.(*etcd); spreads && in == loopback && trial.to == load.ToLeader {
		routes = append(routes, route{to: load.ToAll, connections: 1})
	}
	best := 0.0
	for _, r := range slices.Repeat(routes, 2) {
		trial.route, trial.duration = r, max(min(s.work.duration/8, trialTime), 8*in.roundTrip)
		found, err := s.store.run(ctx, trial)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", s.store.name(), trial.cell(), err)
		}
		if found.PerSecond > best {
			best, s.work.route = found.PerSecond, r
		}
	}
	return nil
}

// addRun warms the store up, and measures one run. It saves a profile unless profiles is empty.
func (s *series) addRun(ctx context.Context, profiles string) error {
	w := s.work
	w.warmup += warmup
	profiled := make(chan error, 1)
	if ours, ok := s.store.(*fencekv); ok && profiles != "" {
		name := strings.ReplaceAll(fmt.Sprint(ours.name(), " ", w.kind, " ", w.size, " ", w.clients, " ", w.describe()), " ", "-")
		go func() { profiled <- ours.profile(ctx, w.duration, filepath.Join(profiles, name+".pprof")) }()
	} else {
		profiled <- nil
	}
	found, err := measure(ctx, s.store, w)
	err = errors.Join(err, <-profiled)
	if err == nil && found.Operations == 0 {
		err = fmt.Errorf("no operation succeeded: %v", found.Codes)
	}
	if err != nil {
		return fmt.Errorf("%s, %s: %w", s.store.name(), s.work.cell(), err)
	}
	fmt.Fprintf(os.Stderr, "%-8s %-32s %-6s %7.0f/s  p99 %6.2f ms  CPU %4.0f + %3.0f µs  %d errors\n",
		s.store.name(), s.work.cell(), s.work.describe(), found.PerSecond, found.P99, serverMicros(found), clientMicros(found), found.Errors)
	if found.Errors > 0 {
		fmt.Fprintf(os.Stderr, "         %.300s\n", fmt.Sprint(found.Codes))
	}
	if found.Throttled {
		fmt.Fprintln(os.Stderr, "         a limit of the principal has slowed that run")
	}
	s.runs = append(s.runs, found)
	return nil
}

func (s *series) median(of func(result) float64) float64 { return median(each(s.runs, of)) }

func (s *series) ratioTo(other *series, of func(result) float64) float64 {
	return s.median(of) / other.median(of)
}

func (s *series) showRatio(other *series, of func(result) float64) string {
	return showRatio(each(s.runs, of), each(other.runs, of))
}
