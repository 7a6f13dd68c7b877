package main

import (
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/fencekv/fencekv/test/bench/fleet"
)

// quantity is something that a phase measures.
type quantity struct {
	label    string
	decimals int
}

var (
	outageDials     = quantity{"dials in 15 s of outage", 0}
	leaderWasFirst  = quantity{"the killed leader was the first endpoint", 0}
	newTerms        = quantity{"new terms of Raft", 0}
	writtenSeconds  = quantity{"s until the bystander has written the change", 2}
	changeSeconds   = quantity{"s until all instances have the change", 2}
	slowestSeconds  = quantity{"the same for the slowest change", 2}
	changeCost      = quantity{"s of the nodes' CPU for a change", 2}
	idleCost        = quantity{"s more that they use at rest in that time", 2}
	startCost       = quantity{"s of the nodes' CPU until then", 2}
	reportCost      = quantity{"ms of the nodes' CPU for a report", 2}
	rolloutSeconds  = quantity{"s for a rollout in three stages", 1}
	newConnections  = quantity{"new connections in that time", 0}
	listedSeconds   = quantity{"s until the store lists all with it", 1}
	calmSeconds     = quantity{"s until the fleet is calm", 1}
	allConnections  = quantity{"new connections until then", 0}
	openConnections = quantity{"open connections for each instance", 2}
	losses          = quantity{"locks that instances lost, or exits of `exec`", 0}
	lockKept        = quantity{"the bystander kept its lock", 0}
	longestGap      = quantity{"s of the bystander's longest gap between writes", 1}
	nodeSeconds     = quantity{"s of the nodes' CPU in 15 s", 2}
	diskMegabytes   = quantity{"MB of their disk writes", 1}
	memoryMegabytes = quantity{"resident MB of the largest node", 0}

	quantities = []quantity{ // in the order of the report
		outageDials, leaderWasFirst, newTerms, writtenSeconds, changeSeconds, slowestSeconds, changeCost, idleCost, reportCost, rolloutSeconds,
		newConnections, listedSeconds, calmSeconds, allConnections, startCost, openConnections, losses, lockKept, longestGap,
		nodeSeconds, diskMegabytes, memoryMegabytes,
	}
)

type figureID struct {
	phase string
	quantity
}

// figure is a result of one store.
type figure struct {
	text  string
	value float64 // infinite if the bound was missed, and NaN for yes or no
}

// The targets for a fleet of FollowConfig.
var (
	mostOfEtcd = map[figureID]float64{
		{"idle", nodeSeconds}: 0.8, {"idle", diskMegabytes}: 2, {"idle", memoryMegabytes}: 1,
		{"now", changeSeconds}: 0.7, {"failover", changeSeconds}: 0.6, {"restart", changeSeconds}: 0.8, {"restart", outageDials}: 1,
	}
	mostConnections = 2.0 // for each instance after a restart
	mostOpen        = 2.0 // with the standby link
)

func (r *fleetRun) set(q quantity, value float64) {
	r.figures[figureID{r.phase, q}] = figure{fmt.Sprintf("%.*f", q.decimals, value), value}
}

func (r *fleetRun) setBool(q quantity, is bool) {
	r.figures[figureID{r.phase, q}] = figure{map[bool]string{true: "yes", false: "no"}[is], math.NaN()}
}

func (r *fleetRun) setMissed(q quantity, text string) {
	r.figures[figureID{r.phase, q}] = figure{"**" + text + "**", math.Inf(1)}
}

// fail records that only some instances have recovered within the bound.
func (r *fleetRun) fail(q quantity, instances int, problem string) {
	r.setMissed(q, fmt.Sprintf("only %d after %.0f", instances, r.fleet.bound.Seconds()))
	r.failures = append(r.failures, fmt.Sprintf("**The fleet of %s did not recover within %s in the phase %s.**", r.name, r.fleet.bound, r.phase))
	fmt.Fprintf(os.Stderr, "%-8s %-8s NOT RECOVERED; the newest error of a client: %q\n", r.name, r.phase, problem)
}

func (r *fleetRun) printPhase() {
	for _, q := range quantities {
		if f, measured := r.figures[figureID{r.phase, q}]; measured {
			fmt.Fprintf(os.Stderr, "%-8s %-8s %8s  %s\n", r.name, r.phase, f.text, q.label)
		}
	}
}

func describeFleet(p *fleet.Plan) string {
	what := map[string]string{
		fleet.Config: "instances of `FollowConfig`", fleet.Exec: "processes of `exec --watch`",
		fleet.Registrations: "registrations", fleet.Locks: "lock holders",
	}[p.Kind]
	if p.Health {
		what += " with health checks"
	}
	what += fmt.Sprintf(" in %d services", p.Services)
	if p.SharedLast {
		what += " that share their last layer"
	}
	if p.Rotate {
		what += " with rotated endpoints"
	}
	if p.ManyAddresses {
		return fmt.Sprintf("%d %s, each at its own address", p.Instances, what)
	}
	return fmt.Sprintf("%d %s at one address", p.Instances, what)
}

// writeFleet writes the table of one fleet. If both stores have run, fencekv is the first.
func writeFleet(t *table, runs []*fleetRun) {
	if len(runs) == 0 {
		return
	}
	fmt.Fprintf(t, "\n%s.\n", describeFleet(&runs[0].plan))
	if runs[0].plan.Kind == fleet.Exec {
		t.WriteString("Dials and new connections are those of the whole machine.\n")
	}
	head := []string{"phase", ""}
	for _, r := range runs {
		head = append(head, r.name)
		for _, failure := range r.failures {
			fmt.Fprintln(t, failure)
		}
	}
	t.WriteString("\n")
	t.head(append(head, "ratio", "target")...)
	for _, phase := range slices.Concat([]string{"start"}, fleetPhases) {
		for _, q := range quantities {
			writeFigure(t, runs, figureID{phase, q})
		}
	}
}

// writeFigure writes a row, unless no store has the figure.
func writeFigure(t *table, runs []*fleetRun, id figureID) {
	cells := []string{id.phase, id.label}
	var values []float64
	for _, r := range runs {
		f, measured := r.figures[id]
		if !measured {
			cells = append(cells, "–")
			continue
		}
		cells = append(cells, f.text)
		values = append(values, f.value)
	}
	if len(values) == 0 {
		return
	}
	share := math.NaN()
	if len(values) == 2 && len(runs) == 2 {
		share = values[0] / values[1]
	}
	ratio := "–"
	if share > 0 && !math.IsInf(share, 1) {
		ratio = fmt.Sprintf("%.2f", share)
	}
	if !runs[len(runs)-1].plan.Etcd { // the targets are shares of etcd's figures
		share = math.NaN()
	}
	t.row(append(cells, ratio, runs[0].verdictOn(id, share))...)
}

// verdictOn says whether a figure meets its target. share is its ratio to etcd's, or NaN.
func (r *fleetRun) verdictOn(id figureID, share float64) string {
	f, measured := r.figures[id]
	switch {
	case r.plan.Etcd || !measured:
		return ""
	case id.quantity == lockKept:
		return verdict("yes", f.text == "yes")
	case r.plan.Kind != fleet.Config:
		return ""
	case id.quantity == openConnections:
		return verdict(fmt.Sprint("≤ ", mostOpen), f.value < mostOpen+0.005) // as it is shown
	case id == figureID{"restart", newConnections}:
		return verdict(fmt.Sprintf("≤ %g for each instance", mostConnections), f.value <= mostConnections*float64(r.plan.Instances))
	case mostOfEtcd[id] > 0 && !math.IsNaN(share):
		return verdict(fmt.Sprintf("≤ %g of etcd's", mostOfEtcd[id]), share <= mostOfEtcd[id])
	}
	return ""
}
