package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
)

// Between regions, latencies at a fixed rate should stay within these multiples of the limit.
const (
	fixedP50Target = 1.15
	fixedP99Target = 1.3
)

// measureFixedRates lets calls arrive at random. Callers in a closed loop fall into step with the
// store's batches, which hides how long a call waits for the batch before it.
func (p *peersRun) measureFixedRates(ctx context.Context, chosen []*row, stores []store) error {
	earlier := len(p.series)
	for _, r := range chosen {
		if r.fixed {
			p.fixed = append(p.fixed, p.newComparison(r, stores, func(s store) work { return p.fixedWork(r, s, stores) }))
		}
	}
	return p.runRounds(ctx, p.series[earlier:])
}

// fixedWork returns the work at the rate of -rate, or else at half of the slowest store's highest rate.
func (p *peersRun) fixedWork(r *row, on store, stores []store) work {
	w := p.workOf(r, 0)
	if w.rate = p.rate; w.rate == 0 {
		w.rate, w.route = math.Inf(1), p.fastest(r, on).work.route
		for _, s := range stores {
			if fastest := p.fastest(r, s); fastest.runs != nil {
				w.rate = min(w.rate, fastest.median(perSecond)/2)
			}
		}
	}
	// A call finds a free caller unless calls take four times the limit.
	w.clients = max(usualInFlight, int(4*w.rate*p.delays.limit(w.kind).Seconds()))
	return w
}

// fastest returns the closed loop of a row in which a store had its highest rate. It may have no runs.
func (p *peersRun) fastest(r *row, on store) *series {
	best := new(series)
	for _, c := range p.comparisons {
		if s := c.on(on.name()); c.row.work == r.work && s != nil && (best.runs == nil || s.median(perSecond) > best.median(perSecond)) {
			best = s
		}
	}
	return best
}

// runFixed does the work of fencekv bench in this process, because that command spaces calls evenly.
func (s *fencekv) runFixed(ctx context.Context, w work) (result, error) {
	report, err := load.Run(ctx, load.Options{
		Loop: w.asLoop(), Work: benchCommands[w.kind], ValueSize: w.size, Keep: true,
		Config: s.config, To: w.to, Connections: w.connections,
	})
	if err != nil {
		return result{}, err
	}
	return resultOf(report), nil
}

func (p *peersRun) writeFixedRates(t *table) {
	t.WriteString("\nCalls that arrive at random, timed from their planned arrival. " +
		"The limit is the measured round trip, plus one sync for a write.\n\n")
	t.head("work", "offered a second", "limit ms", "p50 ms", "p99 ms", "p50 ÷ limit", "p99 ÷ limit", "p50 ms from sending",
		"failed or not sent", "elections", "targets")
	for _, c := range p.fixed {
		limit := millis(p.delays.limit(c.row.work.kind))
		typical := func(r result) float64 { return r.P50 / limit }
		slow := func(r result) float64 { return r.P99 / limit }
		var verdicts []string
		if p.setting == regions {
			verdicts = []string{
				verdict(fmt.Sprint("p50 ≤ ", fixedP50Target), c.ours.median(typical) <= fixedP50Target),
				verdict(fmt.Sprint("p99 ≤ ", fixedP99Target), c.ours.median(slow) <= fixedP99Target),
			}
		}
		t.row(p.labelOf(c), p.cell(c, func(s *series) string { return fmt.Sprintf("%.0f", s.work.rate) }), fmt.Sprintf("%.2f", limit),
			p.medians(c, 1, p50), p.medians(c, 1, p99), p.medians(c, 2, typical), p.medians(c, 2, slow),
			p.medians(c, 1, func(r result) float64 { return r.ServiceP50 }), p.cell(c, failures), p.cell(c, elections),
			strings.Join(slices.Concat(verdicts, c.failureVerdict()), ", "))
	}
}
