package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/test/bench/overload"
)

func newOverloadTable(duration time.Duration) *table {
	t := &table{}
	fmt.Fprintf(t, "The builds of a row ran side by side for %s. Failures of bystanders are bold. %s\n\n", duration, machine())
	t.head("load", "nodes", "speed", "build", "locks lost", "failed `/healthz`", "failed `/readyz`", "slowest probe, s", "failed reads",
		"slowest read, s", "failed large writes", "slowest of those, s",
		"new terms", "the load, a second", "its failed calls", "leader's % of a core", "leader's MB")
	return t
}

// writeTo adds a line to t, and prints the newest error of each group.
func (r *overloadRun) writeTo(t *table) {
	var rates []string
	var failed int
	for _, tally := range r.ofCallers {
		rates = append(rates, fmt.Sprintf("%.0f %s", float64(tally.Done)/r.duration.Seconds(), tally.Name))
		failed += tally.Failed
	}
	bystanders := map[string]overload.Tally{}
	for _, tally := range r.ofBystanders {
		bystanders[tally.Name] = tally
	}
	liveness, readiness, reads := bystanders[overload.Liveness], bystanders[overload.Readiness], bystanders[overload.Reads]
	large := bystanders[overload.LargeWrites]
	t.row(r.load, fmt.Sprint(r.size), r.speed, r.build,
		showFailures(bystanders[overload.Locks].Failed, overload.Holders), showFailedCalls(liveness), showFailedCalls(readiness),
		fmt.Sprintf("%.1f", max(liveness.Longest, readiness.Longest).Seconds()),
		showFailedCalls(reads), fmt.Sprintf("%.1f", reads.Longest.Seconds()),
		showFailedCalls(large), fmt.Sprintf("%.1f", large.Longest.Seconds()), r.showElections(),
		strings.Join(rates, ", "), fmt.Sprint(failed), fmt.Sprintf("%.0f", 100*r.cores), fmt.Sprint(r.resident>>20))

	for _, tally := range slices.Concat(r.ofBystanders, r.ofCallers) {
		if tally.Failed > 0 {
			fmt.Fprintf(os.Stderr, "  %-6s %d failed among the %s: %.120q\n", r.build, tally.Failed, tally.Name, tally.Problem)
		}
	}
}

func (r *overloadRun) showElections() string {
	if r.exits > 0 {
		return fmt.Sprintf("**%d exited**", r.exits)
	}
	return fmt.Sprint(r.elections)
}

func showFailedCalls(t overload.Tally) string { return showFailures(t.Failed, t.Failed+t.Done) }

func showFailures(failed, all int) string {
	if failed == 0 {
		return fmt.Sprintf("0/%d", all)
	}
	return fmt.Sprintf("**%d/%d**", failed, all)
}
