package contract

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If one of these cases fails, a rollout in that language spreads a change that breaks a service, or undoes a good
// one. client/DESIGN.md has the rules.

// healthCase follows a layer with a health check. Times are seconds.
type healthCase struct {
	name   string
	order  order
	faults []fault
	// reports has all writes after the first, which says trying. A line has the time, the state, the number of the
	// configuration, those that it calls running, failed and tried, and the detail of a sickness.
	reports string
	checks  string // the times at which the function is called; empty if they don't matter
}

var healthCases = []healthCase{
	{name: "a healthy program writes once", order: order{ForMs: 24_000}, checks: "1 6 11 16 21", reports: `
		1 healthy 1 running=1 tried=1
		24 stopped`},
	{name: "two failures in a row change nothing", order: order{ForMs: 34_000}, faults: []fault{fails(5, 12), fails(20, 27)}, reports: `
		1 healthy 1 running=1 tried=1
		34 stopped`},
	{name: "three failures refuse and two passes in a row heal", order: order{ForMs: 44_000}, faults: []fault{fails(5, 22), fails(30, 32)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down at 16
		41 healthy 1 running=1 tried=1
		44 stopped`},
	{name: "a start may take 40 s", order: order{ForMs: 44_000}, faults: []fault{fails(0, 40)}, reports: `
		41 healthy 1 running=1 tried=1
		44 stopped`},
	{name: "a minute without a pass refuses", order: order{ForMs: 74_000}, faults: []fault{fails(0, 63)}, reports: `
		60 sick 1 failed=1 tried=1: down at 56
		71 healthy 1 running=1 tried=1
		74 stopped`},
	{name: "that time is a setting", order: order{ForMs: 14_000, WithinMs: 8000}, faults: []fault{fails(0, 99)}, reports: `
		8 sick 1 failed=1 tried=1: down at 6
		14 stopped`},
	{name: "a check fails after 3 s and never overlaps itself", order: order{ForMs: 39_000}, faults: []fault{hangs(5, 30)}, checks: "1 6 31 36", reports: `
		1 healthy 1 running=1 tried=1
		19 sick 1 running=1 failed=1 tried=1: no result within 3s
		36 healthy 1 running=1 tried=1
		39 stopped`},
	{name: "new values wait for a pass", order: order{ForMs: 24_000}, faults: []fault{at(8, changed), fails(8, 20), at(22, changed)}, checks: "1 6 9 14 19 23", reports: `
		1 healthy 1 running=1 tried=1
		8 trying 2 running=1 tried=2
		22 trying 3 running=1 tried=3
		23 healthy 3 running=3 tried=3
		24 stopped`},
	{name: "a check that began before a change proves nothing", order: order{ForMs: 19_000}, faults: []fault{hangs(5, 9), at(7, changed), fails(8, 12)}, checks: "1 6 9 13 18", reports: `
		1 healthy 1 running=1 tried=1
		7 trying 2 running=1 tried=2
		13 healthy 2 running=2 tried=2
		19 stopped`},
	{name: "a write that makes no difference needs no pass", order: order{ForMs: 24_000}, faults: []fault{at(3, touched), fails(5, 99), at(18, touched)}, checks: "1 6 11 16 21", reports: `
		1 healthy 1 running=1 tried=1
		3 healthy 2 running=2 tried=1
		16 sick 2 running=2 failed=2 tried=1: down at 16
		18 sick 3 running=2 failed=2 tried=1: down at 16
		24 stopped`},
	{name: "a sick program takes a correction", order: order{ForMs: 29_000}, faults: []fault{fails(5, 25), at(22, changed)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down at 16
		22 trying 2 running=1 failed=1 tried=2
		28 healthy 2 running=2 tried=2
		29 stopped`},
	{name: "a program that stays sick keeps its first failure", order: order{ForMs: 34_000, WithinMs: 8000}, faults: []fault{fails(5, 99), at(22, changed)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down at 16
		22 trying 2 running=1 failed=1 tried=2
		30 sick 2 running=1 failed=1 tried=2: down at 28
		34 stopped`},
	{name: "no pass clears a refusal of values, and an undo needs one", order: order{ForMs: 34_000}, faults: []fault{at(3, spoiled), at(30, touched)}, reports: `
		1 healthy 1 running=1 tried=1
		3 trying 2 running=1 tried=2
		3 refused 2 running=1 failed=2 tried=2
		30 trying 3 running=1 failed=2 tried=2
		31 healthy 3 running=3 tried=2
		34 stopped`},
	{name: "the end of a refusal clears no sickness", order: order{ForMs: 34_000, WithinMs: 8000}, faults: []fault{fails(5, 99), at(18, spoiled), at(22, touched)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down at 16
		18 trying 2 running=1 failed=1 tried=2
		18 refused 2 running=1 failed=1 tried=2
		22 trying 3 running=1 failed=1 tried=2
		30 sick 3 running=1 failed=1 tried=2: down at 28
		34 stopped`},
	{name: "a drain of 30 s is no sickness", order: order{ForMs: 38_000, StoppingMs: 8000}, faults: []fault{fails(8, 99)}, checks: "1 6", reports: `
		1 healthy 1 running=1 tried=1
		38 stopped`},
	{name: "values that arrive in a drain stay unproven", order: order{ForMs: 24_000, WithinMs: 8000, StoppingMs: 3000}, faults: []fault{at(8, changed)}, checks: "1", reports: `
		1 healthy 1 running=1 tried=1
		8 trying 2 running=1 tried=2
		24 stopped`},
}

func fails(from, to float64) fault { return fault{checkFails, "", 1000 * from, 1000 * to} }

func hangs(from, to float64) fault { return fault{checkHangs, "", 1000 * from, 1000 * to} }

func at(second float64, kind faultKind) fault {
	return fault{kind, "123", 1000 * second, 1000 * second}
}

// runHealthCase leaves out the reports that only add a failed check. checkfailure_test.go has those.
func runHealthCase(t *testing.T, c healthCase, client adapter) {
	playHealthCase(t, c, client, false)
}

func playHealthCase(t *testing.T, c healthCase, client adapter, withCheckFailures bool) {
	cluster := newPlayedCluster(c.faults)
	c.order.Call, c.order.Endpoints = "health", endpointsOf(3)
	if verdict := client(c.order, cluster.respond); verdict.Outcome != "applied" {
		t.Errorf("got %s, want applied: %s", verdict.Outcome, verdict.Message)
	}
	want := []string{"0 trying 1 tried=1"}
	for line := range strings.Lines(strings.TrimSpace(c.reports)) {
		want = append(want, strings.TrimSpace(line))
	}
	var got, checks []string
	var last wire.ConsumerReport
	for _, x := range cluster.exchanges {
		second := fmt.Sprint(math.Round(x.atMs / 1000))
		switch x.kind {
		case "check":
			checks = append(checks, second)
		case "put", "update":
			report := reportIn(x)
			hidden := !withCheckFailures && (report.CheckFailure != "" || report.FailedChecks > 0)
			if hidden {
				report.CheckFailure, report.FailedChecks = "", 0
			}
			if !hidden || !cmp.Equal(report, last) {
				got = append(got, second+" "+cluster.describeReport(t, report))
			}
			last = report
		case "farewell":
			got = append(got, second+" "+describeFarewell(x))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("reports (-want +got):\n%s", diff)
	}
	if got := strings.Join(checks, " "); c.checks != "" && got != c.checks {
		t.Errorf("got checks at %s, want them at %s", got, c.checks)
	}
}

// playCheck says how a call of the health check ends.
func (c *playedCluster) playCheck(x exchange) reply {
	x.kind = "check"
	c.exchanges = append(c.exchanges, x)
	if f := c.during(checkHangs, "", x.atMs, x.atMs); f != nil {
		return reply{AfterMs: f.toMs - x.atMs}
	}
	if c.has(checkFails, x) {
		return reply{Fault: "sick", Body: fmt.Sprintf("down at %.0f", x.atMs/1000)}
	}
	if f := c.during(checkFailsAlike, "", x.atMs, x.atMs); f != nil {
		return reply{Fault: "sick", Body: fmt.Sprintf("down since %.0f", f.fromMs/1000)}
	}
	return reply{}
}

func (c *playedCluster) describeReport(t *testing.T, r wire.ConsumerReport) string {
	if !r.HasCheck {
		t.Errorf("a report that says %s lacks hasCheck", r.State)
	}
	state, detail := r.State, ""
	if r.Sick {
		rest, found := strings.CutPrefix(r.Reason, "fails its health check: ")
		if !found || r.State != wire.ConsumerRefused {
			t.Errorf("a sick report says %s, with the reason %q", r.State, r.Reason)
		}
		state, detail = "sick", ": "+rest
	}
	if r.CheckFailure != "" {
		detail += " (" + r.CheckFailure + ")"
	}
	if r.FailedChecks > 0 {
		detail += fmt.Sprintf(" (%d failed)", r.FailedChecks)
	}
	text := fmt.Sprint(state, " ", c.served[r.Revision])
	add := func(name string, revision uint64) {
		if revision != 0 {
			text += fmt.Sprintf(" %s=%d", name, c.served[revision])
		}
	}
	add("running", r.Running)
	add("failed", r.Failed)
	if r.Tried != nil {
		add("tried", r.Tried.Revision)
	}
	return text + detail
}

// describeFarewell returns "stopped" for that of an orderly exit.
func describeFarewell(x exchange) string {
	request, _ := json.Marshal(x.request) // it has only texts and numbers
	if strings.Contains(string(request), wire.ConsumerStopped) {
		return "stopped"
	}
	return "failed"
}

// If this fails, a case fails now and then, because the clock of an adapter has run through the cases before it.
func TestHangEndsForAnyClock(t *testing.T) {
	for i := range 1000 {
		cluster, beganMs := newPlayedCluster([]fault{hangs(0, 9)}), float64(i)*1234.567
		hang := cluster.respond(event{AtMs: beganMs, Check: true})
		if next := cluster.respond(event{AtMs: beganMs + hang.AfterMs, Check: true}); next.AfterMs != 0 {
			t.Fatalf("from %f ms, the check after a hang hangs for %g ms, want 0", beganMs, next.AfterMs)
		}
	}
}
