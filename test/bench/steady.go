package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	steadyTime    = 12 * time.Minute // longer than a request is remembered
	steadyCallers = 128
	steadyTarget  = 2.0 // our slowest minute, times etcd's
)

// steadyRows show whether a plain PUT keeps its speed.
var steadyRows = []*row{
	{name: "steady", label: "Fenced PUTs with a UUID", work: work{kind: fencedWrite, route: route{http: true}}},
	{name: "steady-no-id", label: "Fenced PUTs without a request ID", work: work{kind: fencedWrite, route: route{http: true, noID: true}}},
}

// measureSteady runs the chosen steadyRows. They share one run of etcd, which comes first, so that each row
// has its ratio when it ends.
func (p *peersRun) measureSteady(ctx context.Context, keys *credentials) (err error) {
	var peer *series
	for _, r := range steadyRows {
		if !p.wants(r.name, p.setting == loopback, true) {
			continue
		}
		if peer == nil && slices.Contains(p.peers, "etcd") {
			start := func() (store, error) { return p.startEtcd(ctx, keys) }
			peer, err = p.runSteady(ctx, start, rows[0].workOf(steadyCallers, cmp.Or(p.etcdTime, p.longTime, steadyTime)))
			if err != nil {
				return err
			}
			p.addLong(steadyTable("Fenced writes", peer, nil))
		}
		for _, start := range p.ownStarters(ctx, keys) {
			own, err := p.runSteady(ctx, start, r.workOf(steadyCallers, cmp.Or(p.longTime, steadyTime)))
			if err != nil {
				return err
			}
			p.addLong(steadyTable(r.label, own, peer))
		}
	}
	return nil
}

func (p *peersRun) runSteady(ctx context.Context, start func() (store, error), w work) (*series, error) {
	run := &series{work: w}
	return run, alone(start, func(s store) error {
		run.store = s
		if err := p.chooseRoute(ctx, run); err != nil {
			return err
		}
		run.work.log = &minuteLog{store: s}
		return run.addRun(ctx, p.profiles)
	})
}

// steadyTable reports a run, and compares it with peer unless that is nil.
func steadyTable(label string, run, peer *series) *table {
	t := &table{}
	fmt.Fprintf(t, "\n%s from %d callers, with TLS, credentials and default settings.\n", label, steadyCallers)
	run.work.log.write(t)
	t.WriteString("\n")
	t.head("store", "time", "a second, slowest minute", "a second, whole run", "p99 ms", "failed", "elections")
	mean := func(s *series) float64 { return math.Round(s.median(perSecond)) }
	add := func(s *series) {
		t.row(s.store.name(), s.work.duration.String(), fmt.Sprintf("%.0f", s.work.log.slowest()), fmt.Sprintf("%.0f", mean(s)),
			fmt.Sprintf("%.1f", s.median(p99)), failures(s), elections(s))
	}
	add(run)
	if peer != nil {
		add(peer)
		slowest := run.work.log.slowest() / peer.work.log.slowest()
		t.row("ratio", "", verdict(fmt.Sprintf("%.2f, ≥ %g", slowest, steadyTarget), slowest >= steadyTarget),
			fmt.Sprintf("%.2f", mean(run)/mean(peer)), "", verdict("none", run.total().Errors == 0), "")
	}
	return t
}
