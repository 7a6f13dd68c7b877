package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/load"
)

const (
	warmup    = 300 * time.Millisecond // before each measured run
	trialTime = 500 * time.Millisecond // of a run that tries a route
	failovers = 5
)

// peerNames are the values of -peers.
var peerNames = []string{"etcd", "nats"}

// comparison is one row with one number of callers. A series that is not measured is nil.
type comparison struct {
	row              *row
	ours, etcd, nats *series
	alone            *series // our writes of one caller, if the target is a share of them
}

// series is the same run on the same store, once in each round.
type series struct {
	store store
	work  work
	runs  []result
}

// peersRun is one run of the command.
type peersRun struct {
	*options
	comparisons []*comparison
	series      []*series            // each once, although rows share them
	failover    map[string][]float64 // seconds, by store
}

// peers runs the same work on fencekv and its peers in turn.
func peers(ctx context.Context, o *options) error {
	p := &peersRun{options: o, failover: map[string][]float64{}}
	if err := p.compare(ctx, nil); err != nil {
		return err
	}
	if p.wants("tls") {
		dir, err := scratch(p.data, "credentials")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		keys, err := newCredentials(p.fencekv, dir)
		if err == nil {
			err = p.compare(ctx, keys)
		}
		if err != nil {
			return err
		}
	}
	return p.report()
}

func (p *peersRun) wants(row string) bool { return slices.Contains(p.rows, row) }

// compare measures the rows that need the credentials in keys, or with nil those that need none.
func (p *peersRun) compare(ctx context.Context, keys *credentials) error {
	var chosen []*row
	for _, r := range rows {
		if _, err := exec.LookPath("wrk"); err != nil && r.work.wrk && p.wants(r.name) {
			fmt.Fprintln(os.Stderr, "skipped the row wrk, because wrk is not installed")
			p.partial = true
		} else if p.wants(r.name) && (r.name == "tls") == (keys != nil) {
			chosen = append(chosen, r)
		}
	}
	withFailover := keys == nil && p.wants("failover")
	if len(chosen) == 0 && !withFailover {
		return nil
	}
	stores, err := p.startStores(ctx, keys, slices.ContainsFunc(chosen, (*row).suitsNATS))
	for _, s := range stores {
		defer discard(s)
	}
	if err == nil && withFailover {
		err = p.measureFailovers(ctx, stores)
	}
	if err != nil {
		return err
	}
	earlier := len(p.series)
	for _, r := range chosen {
		if err := r.fill(ctx, stores); err != nil {
			return err
		}
		p.addComparisons(r, stores)
	}
	return p.runRounds(ctx, p.series[earlier:])
}

// startStores starts fencekv and the chosen peers. The caller must discard them, also after an error.
func (p *peersRun) startStores(ctx context.Context, keys *credentials, withNATS bool) (stores []store, err error) {
	var f *fencekv
	if keys == nil {
		f, err = newFencekv(p.options)
	} else {
		f, err = keys.newFencekv(p.options, true)
	}
	if err != nil {
		return nil, err
	}
	stores = append(stores, f)
	if err = f.start(ctx); err == nil && keys != nil {
		err = f.liftRate(ctx)
	}
	if err != nil {
		return stores, err
	}
	if slices.Contains(p.peers, "etcd") {
		e, err := newEtcd(p.etcd, p.data)
		if err != nil {
			return stores, err
		}
		if stores = append(stores, e); keys != nil {
			e.useTLS(keys)
		}
		if err = e.start(ctx); err == nil && keys != nil {
			err = e.requirePassword(ctx, keys.secret)
		}
		if err != nil {
			return stores, err
		}
	}
	if !withNATS || !slices.Contains(p.peers, "nats") {
		return stores, nil
	}
	n, err := newNATS(p.nats, p.data)
	if err != nil {
		return stores, err
	}
	return append(stores, n), n.start(ctx)
}

func (p *peersRun) addComparisons(r *row, stores []store) {
	callers := p.callers
	if callers == nil {
		callers = slices.Sorted(maps.Keys(r.targets))
	}
	for _, n := range callers {
		c, w := &comparison{row: r}, r.workOf(n, p.duration)
		theirs := w // always with the peer's own client
		theirs.http, theirs.wrk = false, false
		for _, s := range stores {
			switch s.(type) {
			case *fencekv:
				if c.ours = p.seriesOf(s, w); w.kind == handover {
					c.alone = p.seriesOf(s, rows[0].workOf(1, p.duration))
				}
			case *etcd:
				c.etcd = p.seriesOf(s, theirs)
			case *natsKV:
				if r.suitsNATS() {
					c.nats = p.seriesOf(s, theirs)
				}
			}
		}
		p.comparisons = append(p.comparisons, c)
	}
}

// seriesOf returns the series of w on a store, which it adds if it is new.
func (p *peersRun) seriesOf(on store, w work) *series {
	for _, s := range p.series {
		if s.store == on && s.work == w {
			return s
		}
	}
	s := &series{store: on, work: w}
	p.series = append(p.series, s)
	return s
}

// runRounds measures each series once in each round. The order alternates, so no store is always first.
func (p *peersRun) runRounds(ctx context.Context, all []*series) error {
	order := slices.Clone(all)
	for round := range p.rounds {
		for _, s := range order {
			if round == 0 && !p.quick {
				if err := s.chooseRoute(ctx); err != nil {
					return err
				}
			}
			if err := s.addRun(ctx, p.profiles); err != nil {
				return err
			}
		}
		slices.Reverse(order)
	}
	return nil
}

// chooseRoute tries each route in two short runs, and keeps the fastest.
func (s *series) chooseRoute(ctx context.Context) error {
	trial := s.work
	if trial.clients < 4 || trial.http || trial.wrk || trial.kind == handover {
		return nil
	}
	routes := []route{{to: trial.to, connections: 1}, {to: trial.to, connections: 2}, {to: trial.to, connections: 4}}
	// etcd's client normally spreads its calls over all members. Ours goes to the leader.
	if _, spreads := s.store.(*etcd); spreads && trial.to == load.ToLeader {
		routes = append(routes, route{to: load.ToAll, connections: 1})
	}
	best := 0.0
	for _, r := range slices.Repeat(routes, 2) {
		trial.route, trial.duration = r, min(s.work.duration, trialTime)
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
	w.warmup = warmup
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
	s.runs = append(s.runs, found)
	return nil
}

func (s *series) median(of func(result) float64) float64 { return median(each(s.runs, of)) }

// ratiosTo compares each run with the other one of its round. Runs of different rounds can't be
// compared, because the speed of a machine drifts.
func (s *series) ratiosTo(other *series, of func(result) float64) (ratios []float64) {
	for i, r := range s.runs {
		ratios = append(ratios, of(r)/of(other.runs[i]))
	}
	return ratios
}

func (p *peersRun) measureFailovers(ctx context.Context, stores []store) error {
	for range failovers {
		for _, s := range stores {
			if _, skipped := s.(*natsKV); skipped {
				continue
			}
			took, err := failover(ctx, s)
			if err != nil {
				return fmt.Errorf("failover of %s: %w", s.name(), err)
			}
			fmt.Fprintf(os.Stderr, "%-8s failover %s\n", s.name(), took.Round(time.Millisecond))
			p.failover[s.name()] = append(p.failover[s.name()], took.Seconds())
		}
	}
	return nil
}
