package main

import (
	"fmt"
	"strconv"
	"strings"
)

// report prints the tables. After a full run, it also saves them and a plot.
func (p *peersRun) report() error {
	t := &table{}
	fmt.Fprintf(t, "Medians of %d rounds of %s. %s\n", p.rounds, p.duration, machine())
	if len(p.comparisons) > 0 {
		p.writeRates(t)
		p.writeCosts(t)
	}
	if p.wants("failover") {
		p.writeFailover(t)
	}
	if p.reports == "" || p.partial || p.quick {
		return t.publish("", "peers")
	}
	if err := t.publish(p.reports, "peers"); err != nil {
		return err
	}
	return p.plot(p.reports)
}

func (p *peersRun) writeRates(t *table) {
	t.WriteString("\nThree figures in a cell are those of fencekv / etcd / NATS. Ratios are to etcd.\n\n")
	t.head("work", "callers", "a second", "ratio", "NATS's ratio", "p99 ms", "failed", "targets")
	for _, c := range p.comparisons {
		t.row(c.row.label, strconv.Itoa(c.ours.work.clients), c.medians(0, perSecond), ratio(c.ours, c.etcd), ratio(c.nats, c.etcd),
			c.medians(1, p99), c.cell(func(s *series) string { return fmt.Sprint(s.total().Errors) }), c.verdicts())
	}
}

func (p *peersRun) writeCosts(t *table) {
	t.WriteString("\nWhat one of these operations costs:\n\n")
	t.head("work", "callers", "connections", "p50 ms", "client CPU µs", "server CPU µs", "elections")
	for _, c := range p.comparisons {
		t.row(c.row.label, strconv.Itoa(c.ours.work.clients), c.cell(func(s *series) string { return s.work.describe() }),
			c.medians(2, p50), c.medians(0, clientMicros), c.medians(0, serverMicros),
			c.cell(func(s *series) string { return fmt.Sprint(s.total().Elections) }))
	}
}

func (p *peersRun) writeFailover(t *table) {
	ours, theirs := p.failover["fencekv"], p.failover["etcd"]
	cells := []string{fmt.Sprintf("seconds from `kill -9` of the leader to the next write, median of %d", failovers), spread(ours), "–", "–"}
	if theirs != nil {
		share := median(ours) / median(theirs)
		cells[2], cells[3] = spread(theirs), verdict(fmt.Sprintf("≤ %g of etcd's, is %.2f", failoverTarget, share), share <= failoverTarget)
	}
	t.WriteString("\n")
	t.head("", "fencekv", "etcd", "target")
	t.row(cells...)
}

// verdicts says which targets were met, as far as that was measured.
func (c *comparison) verdicts() string {
	var all []string
	switch target := c.row.targets[c.ours.work.clients]; {
	case target == 0:
	case c.alone != nil:
		share := median(c.ours.ratiosTo(c.alone, perSecond))
		all = append(all, verdict(fmt.Sprintf("≥ %g of one caller's writes, is %.2f", target, share), share >= target))
	case c.etcd != nil:
		all = append(all, verdict(fmt.Sprint("≥ ", target), median(c.ours.ratiosTo(c.etcd, perSecond)) >= target))
	}
	if c.etcd != nil {
		all = append(all, verdict("p99 ≤ etcd's", c.ours.median(p99) <= c.etcd.median(p99)))
	}
	if c.ours.total().Errors > 0 {
		all = append(all, verdict("no failure", false))
	}
	return strings.Join(all, ", ")
}

// cell shows something of each store.
func (c *comparison) cell(show func(*series) string) string {
	texts := []string{"–", "–", "–"}
	for i, s := range []*series{c.ours, c.etcd, c.nats} {
		if s != nil {
			texts[i] = show(s)
		}
	}
	return strings.Join(texts, " / ")
}

func (c *comparison) medians(decimals int, of func(result) float64) string {
	return c.cell(func(s *series) string { return fmt.Sprintf("%.*f", decimals, s.median(of)) })
}

// total returns the failures and elections of all runs.
func (s *series) total() (sum result) {
	for _, r := range s.runs {
		sum.Errors += r.Errors
		sum.Elections += r.Elections
	}
	return sum
}

func ratio(s, to *series) string {
	if s == nil || to == nil {
		return "–"
	}
	return spread(s.ratiosTo(to, perSecond))
}

func verdict(target string, met bool) string {
	if met {
		return target + ": met"
	}
	return target + ": **not met**"
}
