package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// reportPeers prints the tables. After a full run, it also saves them in dir.
func reportPeers(runs []*peersRun, dir string) error {
	if len(runs) == 0 {
		return nil
	}
	t := &table{}
	fmt.Fprintln(t, machine())
	for _, p := range runs {
		p.write(t)
		if p.partial || p.quick {
			dir = ""
		}
	}
	return t.publish(dir, "peers")
}

func (p *peersRun) write(t *table) {
	fmt.Fprintf(t, "\n## %s\n\nWithout load, a round trip between nodes took %.2f ms and a sync %.2f ms.\n",
		p.setting.name, millis(p.delays.roundTrip), millis(p.delays.sync))
	if len(p.series) > 0 {
		fmt.Fprintf(t, "Medians of %d rounds of %s. The figures in a cell are those of %s.\n",
			p.rounds, p.duration, strings.Join(p.storeNames(), " / "))
	}
	if len(p.comparisons) > 0 {
		p.writeRates(t)
		p.writeCosts(t)
	}
	if len(p.failover) > 0 {
		p.writeFailover(t)
	}
}

// storeNames returns the stores that were measured.
func (p *peersRun) storeNames() (names []string) {
	for _, s := range p.series {
		if !slices.Contains(names, s.store.name()) {
			names = append(names, s.store.name())
		}
	}
	return names
}

func (p *peersRun) writeRates(t *table) {
	others := p.storeNames()[1:]
	head := []string{"work", "callers", "a second"}
	for _, name := range others {
		head = append(head, "ratio to "+name)
	}
	t.WriteString("\n")
	t.head(append(head, "p99 ms", "failed", "targets")...)
	for _, c := range p.comparisons {
		cells := []string{p.labelOf(c), strconv.Itoa(c.ours.work.clients), p.medians(c, 0, perSecond)}
		for _, name := range others {
			cells = append(cells, ratio(c.ours, c.on(name)))
		}
		t.row(append(cells, p.medians(c, 1, p99), p.cell(c, failures), c.verdicts(p.setting))...)
	}
}

func (p *peersRun) writeCosts(t *table) {
	t.WriteString("\nWhat one of these operations costs:\n\n")
	t.head("work", "callers", "connections", "p50 ms", "client CPU µs", "server CPU µs", "elections")
	for _, c := range p.comparisons {
		t.row(c.row.label, strconv.Itoa(c.ours.work.clients), p.cell(c, func(s *series) string { return s.work.describe() }),
			p.medians(c, 2, p50), p.medians(c, 0, clientMicros), p.medians(c, 0, serverMicros),
			p.cell(c, elections))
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
	if before := p.failover[beforeName]; before != nil {
		t.row(beforeName, spread(before), "–", "–")
	}
}

// verdicts says which targets were met, as far as that was measured.
func (c *comparison) verdicts(in setting) string {
	var all []string
	if target := c.row.targets[in][c.ours.work.clients]; target > 0 && c.etcd != nil {
		all = append(all, verdict(fmt.Sprint("≥ ", target), c.ours.ratioTo(c.etcd, perSecond) >= target))
	}
	if most := c.row.maxClientCPU; most > 0 && c.etcd != nil {
		share := c.ours.ratioTo(c.etcd, clientMicros)
		all = append(all, verdict(fmt.Sprintf("client CPU ≤ %g of etcd's, is %.2f", most, share), share <= most))
	}
	if c.etcd != nil {
		all = append(all, verdict("p99 ≤ etcd's", c.ours.median(p99) <= c.etcd.median(p99)))
	}
	return strings.Join(append(all, c.failureVerdict()...), ", ")
}

func (c *comparison) failureVerdict() []string {
	if slices.ContainsFunc(c.ours.runs, func(r result) bool { return r.Throttled }) {
		return []string{verdict("not throttled", false)}
	}
	if c.ours.total().Errors > 0 {
		return []string{verdict("no failure", false)}
	}
	return nil
}

// on returns the series of a store, or nil.
func (c *comparison) on(store string) *series {
	for _, s := range []*series{c.ours, c.before, c.etcd} {
		if s != nil && s.store.name() == store {
			return s
		}
	}
	return nil
}

// cell shows something of each store.
func (p *peersRun) cell(c *comparison, show func(*series) string) string {
	var texts []string
	for _, name := range p.storeNames() {
		text := "–"
		if s := c.on(name); s != nil {
			text = show(s)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " / ")
}

func (p *peersRun) medians(c *comparison, decimals int, of func(result) float64) string {
	return p.cell(c, func(s *series) string { return fmt.Sprintf("%.*f", decimals, s.median(of)) })
}

// total returns the failures and elections of all runs.
func (s *series) total() (sum result) {
	for _, r := range s.runs {
		sum.Errors += r.Errors
		sum.Elections += r.Elections
	}
	return sum
}

func failures(s *series) string  { return fmt.Sprint(s.total().Errors) }
func elections(s *series) string { return fmt.Sprint(s.total().Elections) }

func ratio(s, to *series) string {
	if s == nil || to == nil {
		return "–"
	}
	return s.showRatio(to, perSecond)
}

func verdict(target string, met bool) string {
	if met {
		return target + ": met"
	}
	return target + ": **not met**"
}
