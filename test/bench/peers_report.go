package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// More targets for fenced writes.
const (
	leastFollowersShare = 0.8  // of the rate at the leader
	mostCPURatio        = 0.25 // of etcd's processor time, from cpuTargetCallers on
	cpuTargetCallers    = 64
)

// report prints the tables. After a full run, it also saves them and a plot.
func (p *peersRun) report() error {
	first := map[string]int{} // to keep the rows of one kind together
	for i, c := range slices.Backward(p.comparisons) {
		first[c.label] = i
	}
	slices.SortStableFunc(p.comparisons, func(a, b *comparison) int { return first[a.label] - first[b.label] })

	t := &table{}
	fmt.Fprintf(t, "Medians of %d rounds of %s. %s\n\n", p.rounds, p.duration, machine())
	p.writeRates(t)
	p.writeCosts(t)
	if p.wants("http") {
		p.writeHTTP(t)
	}
	p.writeFailures(t)
	os.Stdout.Write(t.Bytes())
	if p.reports == "" || p.partial || p.quick {
		return nil
	}
	if err := p.plot(p.reports); err != nil {
		return err
	}
	return saveReport(p.reports, "peers", t.Bytes())
}

func (p *peersRun) writeRates(t *table) {
	t.head("Go client", "callers", "fencekv/s", "etcd/s", "ratio", "target")
	for _, c := range p.comparisons {
		t.row(append(c.rateCells(c.ours), p.rateVerdict(c))...)
	}
}

func (p *peersRun) rateVerdict(c *comparison) string {
	if c.target > 0 {
		return verdict(fmt.Sprint("≥ ", c.target), median(c.ours.ratiosTo(c.theirs, perSecond)) >= c.target)
	}
	for _, leader := range p.comparisons {
		if c.label == followersWrites && leader.label == fencedWrite && leader.callers == c.callers {
			share := median(c.ours.ratiosTo(leader.ours, perSecond))
			return verdict(fmt.Sprintf("≥ %g of the rate at the leader, is %.2f", leastFollowersShare, share), share >= leastFollowersShare)
		}
	}
	return ""
}

func (p *peersRun) writeCosts(t *table) {
	t.WriteString("\nWhat one of these operations costs, as fencekv / etcd:\n\n")
	t.head("Go client", "callers", "connections", "p50 ms", "p99 ms", "client CPU µs", "server CPU µs", "ratio", "target")
	for _, c := range p.comparisons {
		cpu := median(c.ours.ratiosTo(c.theirs, serverMicros))
		var verdicts []string
		if c.label == fencedWrite {
			verdicts = append(verdicts, verdict("p99 ≤ etcd's", c.ours.median(p99) <= c.theirs.median(p99)))
			if c.callers >= cpuTargetCallers {
				verdicts = append(verdicts, verdict(fmt.Sprint("CPU ≤ ", mostCPURatio), cpu <= mostCPURatio))
			}
		}
		t.row(c.label, strconv.Itoa(c.callers), c.ours.work.describe()+" / "+c.theirs.work.describe(),
			c.pair(c.ours, 2, p50), c.pair(c.ours, 2, p99), c.pair(c.ours, 0, clientMicros), c.pair(c.ours, 0, serverMicros),
			fmt.Sprintf("%.2f", cpu), strings.Join(verdicts, ", "))
	}
}

func (p *peersRun) writeHTTP(t *table) {
	t.WriteString("\nPlain HTTP, against the same runs of etcd's Go client:\n\n")
	t.head("plain HTTP", "callers", "fencekv/s", "etcd/s", "ratio", "p99 ms", "server CPU µs")
	for _, c := range p.comparisons {
		if c.http != nil {
			t.row(append(c.rateCells(c.http), c.pair(c.http, 2, p99), c.pair(c.http, 0, serverMicros))...)
		}
	}
}

func (p *peersRun) writeFailures(t *table) {
	var ours, theirs []result
	for _, c := range p.comparisons {
		ours, theirs = append(ours, c.ours.runs...), append(theirs, c.theirs.runs...)
		if c.http != nil {
			ours = append(ours, c.http.runs...)
		}
	}
	count := func(runs []result) string {
		var sum result
		for _, r := range runs {
			sum.Errors += r.Errors
			sum.Elections += r.Elections
		}
		return fmt.Sprintf("%d / %d", sum.Errors, sum.Elections)
	}
	t.WriteString("\n")
	t.head("", "fencekv", "etcd")
	t.row("failed operations / elections in these runs", count(ours), count(theirs))
	if p.wants("failover") {
		t.row(fmt.Sprintf("seconds from `kill -9` of the leader to the next write, median of %d", failovers), spread(p.failover[0]), spread(p.failover[1]))
	}
}

// rateCells compares the rate of s with etcd's.
func (c *comparison) rateCells(s *series) []string {
	return []string{
		c.label, strconv.Itoa(c.callers), fmt.Sprintf("%.0f", s.median(perSecond)), fmt.Sprintf("%.0f", c.theirs.median(perSecond)),
		spread(s.ratiosTo(c.theirs, perSecond)),
	}
}

// pair shows a figure of s and of etcd.
func (c *comparison) pair(s *series, decimals int, of func(result) float64) string {
	return fmt.Sprintf("%.*f / %.*f", decimals, s.median(of), decimals, c.theirs.median(of))
}

func verdict(target string, met bool) string {
	if met {
		return target + ": met"
	}
	return target + ": **not met**"
}
