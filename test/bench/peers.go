package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/load"
)

const (
	warmup     = 300 * time.Millisecond // before each measured run
	failovers  = 5
	tlsCallers = 64
	peerKeys   = 1000
)

// rowNames are the values of -rows.
var rowNames = []string{"write", "followers", "read", "lock", "http", "tls", "failover"}

// peerWorks are the kinds of work, with the least ratio to etcd that we aim for by number of callers.
var peerWorks = []struct {
	name, kind string
	targets    map[int]float64
}{
	{"write", fencedWrite, map[int]float64{1: 1.2, 16: 2, 64: 3.5, 256: 4.2}},
	{"followers", followersWrites, nil},
	{"read", linearizable, map[int]float64{1: 3, 16: 7, 64: 10, 256: 12}},
	{"lock", acquireRelease, map[int]float64{1: 1.2, 16: 2.5, 64: 3, 256: 4.5}},
}

// comparison is one kind of work with one number of callers, on both stores.
type comparison struct {
	label        string
	callers      int
	target       float64 // 0 for none
	ours, theirs *series
	http         *series // ours over plain HTTP; nil if it is not measured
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
	started     []store
	comparisons []*comparison
	failover    [2][]float64 // seconds, of fencekv and etcd
}

// peers runs the same work on fencekv and etcd in turn.
func peers(ctx context.Context, o *options) error {
	p := &peersRun{options: o}
	defer p.stopStores()
	if err := p.compareOpen(ctx); err != nil {
		return err
	}
	p.stopStores()
	if p.wants("tls") {
		if err := p.compareProtected(ctx); err != nil {
			return err
		}
	}
	return p.report()
}

// setRows reads the flag -rows.
func (o *options) setRows(list string) error {
	o.rows, o.partial = strings.Split(list, ","), true
	for _, name := range o.rows {
		if !slices.Contains(rowNames, name) {
			return fmt.Errorf("%q is not one of %s", name, strings.Join(rowNames, ", "))
		}
	}
	return nil
}

// setCallers reads the flag -callers.
func (o *options) setCallers(list string) error {
	o.callers, o.partial = nil, true
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a number above zero", text)
		}
		o.callers = append(o.callers, n)
	}
	return nil
}

func (p *peersRun) wants(row string) bool { return slices.Contains(p.rows, row) }

func (p *peersRun) startStores(ctx context.Context, stores ...store) error {
	p.started = stores
	for _, s := range stores {
		if err := s.start(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *peersRun) stopStores() {
	for _, s := range p.started {
		s.stop()
		s.remove()
	}
	p.started = nil
}

// compareOpen measures the stores without TLS and credentials.
func (p *peersRun) compareOpen(ctx context.Context) error {
	f, err := newFencekv(p.fencekv, p.data)
	if err != nil {
		return err
	}
	e, err := newEtcd(p.etcd, p.data)
	if err != nil {
		return err
	}
	if err := p.startStores(ctx, f, e); err != nil {
		return err
	}
	if p.wants("failover") {
		if err := p.measureFailovers(ctx); err != nil {
			return err
		}
	}
	// Random writes could leave gaps among the keys, and reads of those would fail.
	if _, err := f.run(ctx, work{kind: fencedWrite, clients: 64, duration: time.Hour, count: peerKeys, keys: peerKeys, inOrder: true, size: 256}); err != nil {
		return err
	}
	var all []*comparison
	for _, callers := range p.callers {
		for _, w := range peerWorks {
			if !p.wants(w.name) {
				continue
			}
			c := p.newComparison(f, e, w.kind, callers)
			c.target = w.targets[callers]
			if p.wants("http") && w.kind != followersWrites {
				c.http = &series{store: f, work: c.ours.work}
				// A Go client keeps 64 idle connections. With more callers it would keep dialing.
				c.http.work.route = route{to: load.ToLeader, connections: (callers + 63) / 64, http: true}
			}
			all = append(all, c)
		}
	}
	return p.runRounds(ctx, all...)
}

// compareProtected measures the stores with TLS and credentials.
func (p *peersRun) compareProtected(ctx context.Context) error {
	dir, err := scratch(p.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := newCredentials(p.fencekv, dir)
	if err != nil {
		return err
	}
	f, err := keys.newFencekv(p.options, true)
	if err != nil {
		return err
	}
	e, err := newEtcd(p.etcd, p.data)
	if err != nil {
		return err
	}
	e.useTLS(keys)
	if err := p.startStores(ctx, f, e); err != nil {
		return err
	}
	if err := f.liftRate(ctx); err != nil {
		return fmt.Errorf("fencekv: raise the limit of writes: %w", err)
	}
	if err := e.requirePassword(ctx, keys.secret); err != nil {
		return fmt.Errorf("etcd: turn authentication on: %w", err)
	}
	c := p.newComparison(f, e, fencedWrite, tlsCallers)
	c.label += ", TLS and credentials"
	return p.runRounds(ctx, c)
}

func (p *peersRun) newComparison(ours, theirs store, kind string, callers int) *comparison {
	w := work{kind: kind, clients: callers, duration: p.duration, keys: peerKeys, size: 256, route: route{to: load.ToLeader, connections: 1}}
	if kind == followersWrites {
		w.to = load.ToFollowers
	}
	return &comparison{label: kind, callers: callers, ours: &series{store: ours, work: w}, theirs: &series{store: theirs, work: w}}
}

// runRounds measures each comparison once in each round. The stores take turns to go first.
func (p *peersRun) runRounds(ctx context.Context, all ...*comparison) error {
	p.comparisons = append(p.comparisons, all...)
	for round := range p.rounds {
		for i, c := range all {
			order := []*series{c.ours, c.theirs}
			if c.http != nil {
				order = append(order, c.http)
			}
			if (round+i)%2 == 1 {
				slices.Reverse(order)
			}
			for _, s := range order {
				if round == 0 && !p.quick {
					if err := s.chooseRoute(ctx); err != nil {
						return err
					}
				}
				if err := s.addRun(ctx); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// chooseRoute tries each route in two short runs, and keeps the fastest.
func (s *series) chooseRoute(ctx context.Context) error {
	trial := s.work
	if trial.clients < 4 || trial.http {
		return nil
	}
	routes := []route{{to: trial.to, connections: 1}, {to: trial.to, connections: 2}, {to: trial.to, connections: 4}}
	// etcd's client normally spreads its calls over all members. Ours goes to the leader.
	if _, spreads := s.store.(*etcd); spreads && trial.to == load.ToLeader {
		routes = append(routes, route{to: load.ToAll, connections: 1})
	}
	best := 0.0
	for _, r := range slices.Repeat(routes, 2) {
		trial.route, trial.duration = r, s.work.duration/4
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

// addRun warms the store up, and measures one run.
func (s *series) addRun(ctx context.Context) error {
	w := s.work
	w.warmup = warmup
	found, err := measure(ctx, s.store, w)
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

func (p *peersRun) measureFailovers(ctx context.Context) error {
	for range failovers {
		for i, s := range p.started {
			took, err := failover(ctx, s)
			if err != nil {
				return fmt.Errorf("failover of %s: %w", s.name(), err)
			}
			fmt.Fprintf(os.Stderr, "%-8s failover %s\n", s.name(), took.Round(time.Millisecond))
			p.failover[i] = append(p.failover[i], took.Seconds())
		}
	}
	return nil
}
