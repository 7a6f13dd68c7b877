package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const failovers = 5

// beforeName is the name of the store that runs the binary of -before.
const beforeName = "before"

// peerNames are the values of -peers.
var peerNames = []string{"etcd"}

// comparison is one row with one number of callers. A series that is not measured is nil.
type comparison struct {
	row                *row
	ours, before, etcd *series
}

// peersRun is the part of the command that runs in one setting.
type peersRun struct {
	options
	setting     setting
	delays      delays
	comparisons []*comparison
	series      []*series            // each once, although rows share them
	failover    map[string][]float64 // seconds, by store
}

// peers runs the same work on fencekv and its peers in turn. If a setting fails, it still reports
// those before it.
func peers(ctx context.Context, o *options) error {
	var done []*peersRun
	for _, s := range settings {
		if o.settings != nil && !slices.Contains(o.settings, s.name) {
			continue
		}
		p := &peersRun{options: *o, setting: s, failover: map[string][]float64{}}
		if s == loopback && o.settings == nil {
			p.duration /= 2 // it has most of the rows
		}
		if p.profiles != "" {
			p.profiles = filepath.Join(p.profiles, s.name)
		}
		if err := p.run(ctx); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", s.name, err), reportPeers(done, ""))
		}
		done = append(done, p)
	}
	return reportPeers(done, o.reports)
}

func (p *peersRun) run(ctx context.Context) (err error) {
	if p.delays, err = p.setting.measureDelays(ctx, p.data); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%s: round trip %.2f ms, sync %.2f ms\n", p.setting.name, millis(p.delays.roundTrip), millis(p.delays.sync))
	open, protected := p.chooseRows(ctx)
	if err := p.compare(ctx, open, nil); err != nil {
		return err
	}
	dir, err := scratch(p.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := newCredentials(p.fencekv, dir)
	if err != nil {
		return err
	}
	return p.compare(ctx, protected, keys)
}

// protects reports whether both stores have TLS and credentials in a row. Clusters on a network always do.
// The programs for other languages have no credentials.
func (p *peersRun) protects(r *row) bool {
	return r.protected || p.setting != loopback && r.work.language == nil
}

// labelOf names a row, and how its cluster differs from a protected one with default settings.
func (p *peersRun) labelOf(c *comparison) string {
	switch {
	case !p.protects(c.row):
		return c.row.label + " (no TLS or credentials)"
	case c.ours.work.inFlight() > 0:
		return c.row.label + " (`inFlight` raised)"
	}
	return c.row.label
}

// wants reports whether to measure a row.
func (p *peersRun) wants(row string, byDefault, loopbackOnly bool) bool {
	if p.rows == nil {
		return byDefault
	}
	chosen := slices.Contains(p.rows, row)
	if chosen && loopbackOnly && p.setting != loopback {
		fmt.Fprintf(os.Stderr, "skipped the row %s: it runs only on loopback\n", row)
		return false
	}
	return chosen
}

// chooseRows returns the rows to measure without credentials, and those with them.
func (p *peersRun) chooseRows(ctx context.Context) (open, protected []*row) {
	for _, r := range rows {
		if !p.wants(r.name, r.targets[p.setting] != nil, false) {
			continue
		}
		if err := r.checkTools(ctx, &p.options); err != nil {
			fmt.Fprintf(os.Stderr, "skipped the row %s: %v\n", r.name, err)
			p.partial = true
		} else if p.protects(r) {
			protected = append(protected, r)
		} else {
			open = append(open, r)
		}
	}
	return open, protected
}

// compare measures rows on new clusters. They are open if keys is nil.
func (p *peersRun) compare(ctx context.Context, chosen []*row, keys *credentials) error {
	withFailover := keys == nil && p.wants("failover", p.setting == loopback, true)
	if len(chosen) == 0 && !withFailover {
		return nil
	}
	stores, err := p.startStores(ctx, keys)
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

func (p *peersRun) workOf(r *row, callers int) work {
	w := r.workOf(callers, p.duration)
	w.warmup = 4 * p.setting.roundTrip
	return w
}

// addComparisons adds a row with each of its numbers of callers, unless another row has that already.
func (p *peersRun) addComparisons(r *row, stores []store) {
	callers := p.callers
	if callers == nil {
		callers = r.callersIn(p.setting)
	}
	for _, n := range callers {
		c := p.newComparison(r, stores, p.workOf(r, n))
		if !slices.ContainsFunc(p.comparisons, func(other *comparison) bool { return other.ours == c.ours }) {
			p.comparisons = append(p.comparisons, c)
		}
	}
}

func (p *peersRun) newComparison(r *row, stores []store, w work) *comparison {
	c := &comparison{row: r}
	for _, s := range stores {
		theirs := w // always with the peer's own client
		theirs.http = false
		switch s.(type) {
		case *fencekv:
			if s.name() == beforeName {
				c.before = p.seriesOf(s, w)
			} else {
				c.ours = p.seriesOf(s, w)
			}
		case *etcd:
			c.etcd = p.seriesOf(s, theirs)
		}
	}
	return c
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
			if round == 0 {
				if err := p.chooseRoute(ctx, s); err != nil {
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

func (p *peersRun) measureFailovers(ctx context.Context, stores []store) error {
	for range failovers {
		for _, s := range stores {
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
