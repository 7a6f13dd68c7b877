package contract

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// These cases count what one client costs a cluster in trouble. If one fails, a fleet of programs in that language
// keeps the cluster down, or a program takes too long to return. client/DESIGN.md has the rules.

// loadCase runs a call for some time against a playedCluster.
type loadCase struct {
	name   string
	call   string
	nodes  int
	forMs  float64
	faults []fault
	limits []limit
}

// limit returns what is wrong with the exchanges of a case, or nothing.
type limit func([]exchange) string

const overdueMs = 7500 // after its last renewal, rollouts take a report for overdue

const atRest = 15 // requests in a minute: twelve renewals, and up to three polls

// returnMs is the longest time that a starved follower needs if its next turn is at a node that serves: a pause of the
// backoff, and then the longest pause of the read or the put that didn't get the turn.
const returnMs = 5300 + 7500

var loadCases = []loadCase{
	{"an idle follower stays at its node", "follow", 3, 61_000, nil, []limit{
		onlyAt("1"), atMost(2, connections, 0, 61_000), atMost(12, kinds("renew"), 0, 61_000), renewedEvery(5100, 60_000),
	}},
	{"a follower leaves a dead node at once", "follow", 3, 30_000, []fault{{down, "1", 6000, 30_000}}, []limit{
		answered("read", 6000, 6300), renewedEvery(5100, 29_000), atMost(2, connections, 6000, 30_000),
	}},
	{"a report leaves a frozen node before it is overdue", "follow", 3, 30_000, []fault{{frozen, "1", 4000, 60_000}}, []limit{
		renewedEvery(overdueMs, 29_000), atMost(3, connections, 4000, 30_000),
	}},
	{"a follower backs off in an outage", "follow", 3, 35_000, []fault{{down, "123", 6000, 21_000}}, []limit{
		atMost(12, tries, 6000, 21_000), answered("read", 21_000, 27_000), answered("put renew", 21_000, 27_000),
		atMost(2, connections, 21_000, 35_000),
	}},
	{"a follower dials seldom in a long outage", "follow", 3, 135_000, []fault{{down, "123", 6000, 120_000}}, []limit{
		atMost(25, tries, 60_000, 120_000), answered("read", 120_000, 128_000), answered("put", 120_000, 128_000),
	}},
	{"a follower finds the one node that returns", "follow", 3, 50_000, []fault{{down, "12", 6000, 50_000}, {down, "3", 6000, 30_000}}, []limit{
		answered("read", 30_000, 47_000), answered("put", 30_000, 47_000),
	}},
	{"a renewal is tried again before the report is overdue", "follow", 1, 9000, []fault{{down, "1", 1000, 6900}}, []limit{
		renewedEvery(overdueMs, 8500),
	}},
	{"a renewal is tried again before the report expires", "follow", 3, 17_000, []fault{{down, "123", 1000, 13_400}}, []limit{
		renewedEvery(14_500, 16_000),
	}},
	{"a farewell skips the backoff", "follow", 3, 13_000, []fault{{down, "123", 1000, 12_900}}, []limit{
		answered("farewell", 13_000, 13_200),
	}},
	{"a follower doesn't flood slow nodes", "follow", 3, 80_000, []fault{{slow, "123", 4000, 64_000}}, []limit{
		atMost(6, connections, 4000, 64_000), atMost(45, tries, 4000, 64_000), answered("renew", 64_000, 79_000), // a try, a pause, and 5 s
	}},
	{"a follower without a leader sends no more than at rest", "follow", 3, 110_000, []fault{{leaderless, "123", 6000, 96_000}}, []limit{
		atMost(atRest, requests, 30_000, 90_000), atMost(2, connections, 30_000, 90_000),
		answered("read", 96_000, 96_000+returnMs), answered("put", 96_000, 96_000+returnMs),
	}},
	{"so does one with a single endpoint", "follow", 1, 110_000, []fault{{leaderless, "1", 6000, 96_000}}, []limit{
		atMost(atRest, requests, 30_000, 90_000), answered("read", 96_000, 96_000+returnMs), answered("put", 96_000, 96_000+returnMs),
	}},
	{"so does one without responses", "follow", 3, 135_000, []fault{{lost, "123", 1000, 140_000}}, []limit{
		atMost(atRest, requests, 75_000, 135_000), // its first poll is served at 25 s, and the second one fails by 55 s
	}},
	{"dead nodes take no turn from one without a leader", "follow", 3, 110_000, []fault{{down, "12", 6000, 110_000}, {leaderless, "3", 6000, 96_000}}, []limit{
		atMost(atRest, requests, 30_000, 90_000), atLeast(7, requests, 30_000, 90_000), // a third of the turns is at most 5
		atMost(2*(atRest+1), kinds("dial"), 30_000, 90_000),
		answered("read", 96_000, 96_000+returnMs), answered("put", 96_000, 96_000+returnMs),
	}},
	{"an unserved follower doesn't stay at a node that is cut off", "follow", 3, 85_000, []fault{{leaderless, "12", 6000, 85_000}, {leaderless, "3", 6000, 60_000}}, []limit{
		answered("read", 60_000, 70_500+returnMs), answered("put", 60_000, 70_500+returnMs), // two other turns may come first
	}},
	{"an election makes no report overdue", "follow", 3, 20_000, []fault{{leaderless, "123", 4500, 6500}}, []limit{
		renewedEvery(overdueMs, 19_000),
	}},
	{"the election after an outage has the usual pauses", "follow", 1, 100_000, []fault{{down, "1", 6000, 66_000}, {leaderless, "1", 66_000, 86_000}}, []limit{
		atLeast(8, kinds("read"), 66_000, 86_000), // the quick rounds of one call. A starved follower has at most 6 turns
		answered("read", 86_000, 86_000+returnMs),
	}},
	{"so has the election after a lost majority", "follow", 3, 100_000, []fault{{down, "12", 6000, 66_000}, {leaderless, "123", 6000, 86_000}}, []limit{
		atLeast(8, kinds("read"), 66_000, 86_000),
	}},
	{"a registration returns soon after a time without a leader", "register", 3, 40_000, []fault{{leaderless, "123", 2000, 32_000}}, []limit{
		answered("put renew", 32_000, 34_000),
	}},
	{"a registration returns soon after an outage", "register", 3, 40_000, []fault{{down, "123", 2000, 32_000}}, []limit{
		answered("put renew", 32_000, 34_000),
	}},
	{"a registration replaces slow connections from a budget", "register", 3, 70_000, []fault{{frozen, "123", 2000, 62_000}}, []limit{
		atMost(36, connections, 2000, 62_000), answered("put renew", 62_001, 64_000),
	}},
	{"a lock replaces slow connections from a budget", "keep", 3, 20_000, []fault{{frozen, "123", 4000, 13_000}}, []limit{
		atMost(8, kinds("renew"), 4000, 13_000), renewedEvery(13_500, 19_000),
	}},
}

func runLoadCase(t *testing.T, c loadCase, client adapter) {
	runLoadCaseOn(t, c, newPlayedCluster(c.faults), client)
}

func runLoadCaseOn(t *testing.T, c loadCase, cluster *playedCluster, client adapter) {
	if c.nodes == 1 {
		cluster.leader = "1"
	}
	verdict := client(order{Call: c.call, Endpoints: endpointsOf(c.nodes), ForMs: c.forMs}, cluster.respond)
	if verdict.Outcome != "applied" {
		t.Errorf("got %s, want applied: %s", verdict.Outcome, verdict.Message)
	}
	for _, check := range c.limits {
		if wrong := check(cluster.exchanges); wrong != "" {
			t.Error(wrong)
		}
	}
	if t.Failed() {
		for _, x := range cluster.exchanges {
			t.Logf("%7.0f ms  %-8s %-8s n%s  answered at %.0f  new connection: %t", x.atMs, x.kind, x.state, x.node, x.answeredMs, x.connects)
		}
	}
}

// counted says which exchanges count.
type counted struct {
	name   string
	counts func(exchange) bool
}

var (
	tries       = counted{"tries", func(exchange) bool { return true }}
	requests    = counted{"requests", func(x exchange) bool { return x.kind != "dial" && x.kind != "upgrade" }}
	connections = counted{"new connections", func(x exchange) bool { return x.connects }}
)

func kinds(names string) counted {
	return counted{"tries of " + names, func(x exchange) bool { return slices.Contains(strings.Fields(names), x.kind) }}
}

func (what counted) between(all []exchange, fromMs, toMs float64) (count int) {
	for _, x := range all {
		if what.counts(x) && x.atMs >= fromMs && x.atMs < toMs {
			count++
		}
	}
	return count
}

func atMost(most int, what counted, fromMs, toMs float64) limit {
	return func(all []exchange) string {
		if count := what.between(all, fromMs, toMs); count > most {
			return fmt.Sprintf("got %d %s from %.0f to %.0f ms, want at most %d", count, what.name, fromMs, toMs, most)
		}
		return ""
	}
}

func atLeast(least int, what counted, fromMs, toMs float64) limit {
	return func(all []exchange) string {
		if count := what.between(all, fromMs, toMs); count < least {
			return fmt.Sprintf("got %d %s from %.0f to %.0f ms, want at least %d", count, what.name, fromMs, toMs, least)
		}
		return ""
	}
}

// answered wants a request of one of some kinds to get its response between two times.
func answered(names string, fromMs, toMs float64) limit {
	return func(all []exchange) string {
		if slices.ContainsFunc(all, func(x exchange) bool { return kinds(names).counts(x) && x.answeredMs >= fromMs && x.answeredMs <= toMs }) {
			return ""
		}
		return fmt.Sprintf("no %s has succeeded from %.0f to %.0f ms", names, fromMs, toMs)
	}
}

// renewedEvery limits the time for which the store has no sign of life, until toMs.
func renewedEvery(mostMs, toMs float64) limit {
	return func(all []exchange) string {
		times := []float64{toMs}
		for _, x := range all {
			if kinds("put renew").counts(x) {
				times = append(times, math.Min(x.answeredMs, toMs))
			}
		}
		slices.Sort(times)
		lastMs := 0.0
		for _, atMs := range times {
			if atMs-lastMs > mostMs {
				return fmt.Sprintf("nothing has renewed the lease from %.0f to %.0f ms, want at most %.0f ms", lastMs, atMs, mostMs)
			}
			lastMs = atMs
		}
		return ""
	}
}

// onlyAt lets a client open a link elsewhere, as long as it sends nothing on it.
func onlyAt(node string) limit {
	return func(all []exchange) string {
		if i := slices.IndexFunc(all, func(x exchange) bool { return x.node != node && x.kind != "upgrade" }); i >= 0 {
			return fmt.Sprintf("a %s went to n%s, want only n%s", all[i].kind, all[i].node, node)
		}
		return ""
	}
}
