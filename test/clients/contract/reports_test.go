package contract

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If one of these cases fails, a change scatters a fleet in that language, or a rollout misses a report.
// The lease begins at 0 s, so it is renewed at 5 s, and that renewal gets its copy at 6.5 s.
// Trying is sent 5 ms after a change, and healthy 5 ms later.

var reportCases = []loadCase{
	{"a report keeps its lease", "follow", 3, 12_000, changesAt(2000, 4000, 8000), []limit{
		onlyAt("1"), leases(1), updatesAreFenced, renewedEvery(5100, 11_000), atMost(2, connections, 0, 12_000),
		stored("trying", 8000, 8015), stored("healthy", 8000, 8019),
	}},
	{
		"a change costs one report if the node says so", "follow", 3, 4500,
		[]fault{{routine, "123", 2000, 2000}, {routine, "123", 2050, 2050}, {changed, "123", 4000, 4000}},
		[]limit{
			atMost(2, kinds("put update"), 2000, 4000), stored("healthy", 2000, 2015), stored("healthy", 2050, 2065),
			stored("trying", 4000, 4015),
		},
	},
	{
		"a stream of reports delays no renewal", "follow", 3, 12_000,
		append(changesAt(2000, 3300, 4600, 5900, 7200, 8500, 9800), fault{busy, "123", 1000, 12_000}),
		[]limit{
			onlyAt("1"), renewedEvery(5100+busyMs, 11_500),
		},
	},
	{"a refused update takes a new lease at once", "follow", 3, 9000, append(changesAt(2000), fault{fenced, "123", 2000, 2008}), []limit{
		onlyAt("1"), leases(2), stored("trying", 2000, 2050), stored("healthy", 2000, 2100), renewedEvery(5100, 8500),
		atMost(1, kinds("renew"), 2008, 9000), // JavaScript also renews along with trying
	}},
	{"a slow healthy report gets no copy", "follow", 3, 9000, append(changesAt(500), fault{slowHealthy, "1", 500, 9000}), []limit{
		onlyAt("1"), leases(1), stored("healthy", 4500, 4600), atMost(0, connections, 500, 9000),
	}},
	{"a renewal extends the wait for a healthy report", "follow", 3, 12_000, slowAcrossRenewal, []limit{
		onlyAt("1"), leases(1), stored("healthy", 8000, 8100), renewedEvery(5100, 11_000), atMost(1, connections, 4000, 12_000),
	}},
	{"a slow healthy report gets no copy at a lone endpoint", "follow", 1, 12_000, slowAcrossRenewal, []limit{
		atMost(2, kinds("put update"), 4000, 12_000), renewedEvery(5100, 11_000), atMost(1, connections, 4000, 12_000),
	}},
	{"a healthy report leaves a frozen node with the renewal", "follow", 3, 14_000, append(changesAt(2000), fault{frozen, "1", 2013, 60_000}), []limit{
		atMost(0, awayFrom("1"), 0, 6450), stored("healthy", 6450, overdueMs), renewedEvery(overdueMs, 13_500),
		atMost(0, awayFrom("2"), 7000, 14_000),
	}},
	{"a healthy report leaves a dead node at once", "follow", 3, 9000, append(changesAt(2000), fault{down, "1", 2013, 60_000}), []limit{
		stored("healthy", 2013, 2400), renewedEvery(5100, 8500),
	}},
	{"trying leaves a frozen node while the program waits", "follow", 3, 9000, append(changesAt(2000), fault{frozen, "1", 2008, 60_000}), []limit{
		stored("trying", 3500, 3600), stored("healthy", 3500, 3700), renewedEvery(5100, 8500),
	}},
	{"trying overtakes a slow report with a new lease", "follow", 3, 9000, append(changesAt(1000, 3000), fault{slowHealthy, "1", 1000, 2000}), []limit{
		onlyAt("1"), leases(2), answered("put", 3000, 3300), stored("trying", 3000, 3300), stored("healthy", 3000, 3400),
	}},
	{"a lost healthy report is repeated at the same node", "follow", 3, 33_000, append(changesAt(2000), fault{lostHealthy, "1", 2000, 3000}), []limit{
		onlyAt("1"), stored("healthy", 2000, 12_500), renewedEvery(5100, 32_000),
	}},
	{"a consumer stays if no other node is quicker", "follow", 3, 30_000, append(changesAt(2000), fault{slow, "123", 2000, 9900}), []limit{
		stored("healthy", 2000, 12_000), atMost(0, awayFrom("1"), 12_000, 30_000),
	}},
	{"a report takes a new lease while its renewal is late", "follow", 1, 9000, append(changesAt(7000), fault{lost, "1", 4000, 6900}), []limit{
		answered("put", 7000, 7600), stored("healthy", 7000, 7700),
	}},
	{"a report waits at an overloaded node", "follow", 3, 9000, append(changesAt(1000), fault{overloaded, "1", 1008, 3000}), waitsAtBusyNode},
	{"a report waits at a node that limits it", "follow", 3, 9000, append(changesAt(1000), fault{limited, "1", 1008, 3000}), waitsAtBusyNode},
	{"a renewal waits at an overloaded node", "follow", 3, 9000, []fault{{overloaded, "1", 4000, 5500}}, []limit{
		onlyAt("1"), renewedEvery(6550, 8500),
	}},
	{"a report leaves an overloaded node before it is overdue", "follow", 3, 14_000, append(changesAt(2000), fault{overloaded, "1", 2008, 60_000}), []limit{
		atMost(0, awayFrom("1"), 0, 6450), stored("healthy", 6450, overdueMs), renewedEvery(overdueMs, 13_500),
	}},
	{"trying waits a moment at a crowded node", "follow", 3, 6000, append(changesAt(1000), fault{crowded, "1", 1000, 2000}), []limit{
		onlyAt("1"), leases(1), stored("trying", 2000, 2600),
	}},
	{"trying leaves a crowded node while the program waits", "follow", 3, 9000, append(changesAt(4000), fault{crowded, "1", 1000, 60_000}), []limit{
		atMost(0, awayFrom("1"), 0, 5450), leases(1), stored("trying", 5450, 5800), stored("healthy", 5450, 5900),
	}},
	{"a healthy report leaves a crowded node despite its renewals", "follow", 3, 14_000, append(changesAt(2000), fault{crowded, "1", 2008, 60_000}), []limit{
		atMost(0, awayFrom("1"), 0, 8450), leases(1), stored("healthy", 8450, 8800), renewedEvery(5100, 13_500),
	}},
	{
		"the put after a lost update does not wait at a crowded node", "follow", 3, 15_000,
		append(changesAt(2000), fault{lostHealthy, "1", 2000, 3000}, fault{crowded, "1", 3000, 60_000}),
		[]limit{stored("healthy", 2000, 12_500)},
	},
	{"trying overtakes a report at a crowded node", "follow", 3, 9000, append(changesAt(1000, 3000), fault{crowded, "1", 1008, 60_000}), []limit{
		stored("trying", 3000, 3500),
	}},
	{"a canary passes after a second", "follow", 3, 3500, canaryAt(2000), []limit{
		atMost(0, passes, 2000, 3000), stored("healthy", 3000, 3100),
	}},
	{"an exit in that second is no pass", "follow", 3, 2500, canaryAt(2000), []limit{
		atMost(0, passes, 2000, lostMs), answered("farewell", 2500, 2600),
	}},
	{"a short job passes with its first values", "follow", 3, 500, canaryAt(0), []limit{
		atMost(0, passes, 0, 500), stored("healthy", 500, 600), answered("farewell", 500, 600),
	}},
	{"a farewell leaves a crowded node", "follow", 3, 2100, append(changesAt(2000), fault{crowded, "1", 2008, 60_000}), leavesInTime},
	{"a farewell does not wait for a long Retry-After", "follow", 3, 2100, append(changesAt(2000), fault{swamped, "1", 2008, 60_000}), leavesInTime},
}

var (
	passes = counted{"healthy reports", func(x exchange) bool { return x.state == wire.ConsumerHealthy }}

	slowAcrossRenewal = append(changesAt(4000), fault{slowHealthy, "1", 4000, 9000})
	leavesInTime      = []limit{atMost(0, awayFrom("1"), 0, 2100), stored("healthy", 2100, 5100), answered("farewell", 2100, 5100)}
	waitsAtBusyNode   = []limit{onlyAt("1"), leases(1), stored("healthy", 3000, 5000), atMost(3, kinds("update"), 1008, 3000)}
)

// In Go, the put of a report gets no copy. It goes on to the next node after 3.3 s if its link is silent, or if it says
// trying over plain HTTP.
var (
	notForGo          = []string{"trying leaves a frozen node while the program waits"}
	notForGoOverHTTP  = []string{"a consumer stays if no other node is quicker"}
	notForGoOverLinks = []string{"a healthy report leaves a frozen node with the renewal"}
)

func reportCasesWithout(names ...[]string) []loadCase {
	return slices.DeleteFunc(slices.Clone(reportCases), func(c loadCase) bool { return slices.Contains(slices.Concat(names...), c.name) })
}

func changesAt(timesMs ...float64) (changes []fault) {
	for _, atMs := range timesMs {
		changes = append(changes, fault{changed, "123", atMs, atMs})
	}
	return changes
}

func canaryAt(atMs float64) []fault { return []fault{{marked, "123", atMs, atMs}} }

func leases(most int) limit { return atMost(most, kinds("put"), 0, lostMs) }

func awayFrom(node string) counted {
	return counted{"tries away from n" + node, func(x exchange) bool { return x.node != node && x.kind != "upgrade" }}
}

// stored wants a report with a state to succeed between two times.
func stored(state string, fromMs, toMs float64) limit {
	return func(all []exchange) string {
		reports := slices.DeleteFunc(slices.Clone(all), func(x exchange) bool { return x.state != state })
		if wrong := answered("put update", fromMs, toMs)(reports); wrong != "" {
			return state + ": " + wrong
		}
		return ""
	}
}

// Without If-Match, an expired token could create a key that never ends, below cluster level 3.
func updatesAreFenced(all []exchange) string {
	wanted := map[string]string{wire.HeaderToken: "1", "If-Match": "*", "Content-Type": wire.TypeJSON}
	taken := map[string]bool{"": true}
	for _, x := range all {
		if x.kind != "update" {
			continue
		}
		for name, want := range wanted {
			if got := x.request.Headers[name]; got != want {
				return fmt.Sprintf("an update has the %s %q, want %q", name, got, want)
			}
		}
		id := x.request.Headers[wire.HeaderRequestID]
		if taken[id] {
			return fmt.Sprintf("an update has the request ID %q, want a new one", id)
		}
		taken[id] = true
	}
	return ""
}
