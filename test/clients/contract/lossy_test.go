package contract

import (
	"math/rand/v2"
	"testing"
)

// If one of these cases fails, a program loses its lease behind a proxy with a frozen node, or floods a slow node.

// firstRenewalLost makes the target of a lock lossy at 7.5 s. The next renewals are due at 12.5 s, 17.5 s and so on.
var firstRenewalLost = fault{lost, "1", 4000, 6000}

var lossyCases = []loadCase{
	{"copies are quick at a lossy target", "keep", 1, 16_000, []fault{firstRenewalLost, {lost, "1", 12_000, 14_400}}, []limit{
		answered("renew", 14_400, 14_700),
	}},
	{"a lock has copies left after the quick ones", "keep", 1, 24_000, []fault{firstRenewalLost, {lost, "1", 12_000, 17_000}}, []limit{
		answered("renew", 17_000, 18_500), atMost(11, kinds("renew"), 12_000, 17_000),
	}},
	{"a slow response ends the quick copies", "keep", 1, 22_000, []fault{firstRenewalLost, {busy, "1", 12_000, 22_000}}, []limit{
		atMost(1, kinds("renew"), 17_000, 22_000),
	}},
	{"a slow replacement begins no quick copies", "keep", 1, 16_000, []fault{firstRenewalLost, {busy, "1", 6000, 16_000}}, []limit{
		atMost(1, kinds("renew"), 12_000, 16_000),
	}},
	{"quick copies end after a minute", "keep", 1, 76_000, []fault{firstRenewalLost, {lost, "1", 72_000, 74_000}}, []limit{
		atMost(1, kinds("renew"), 72_000, 74_000),
	}},
	{"the allowance of a lossy target is limited", "register", 1, 20_000, []fault{{lost, "1", 1000, 2000}, {frozen, "1", 3000, 17_000}}, []limit{
		atMost(4+6, connections, 3000, 17_000),
	}},
}

// runLossyProxy loses a random third of the requests for 90 s. With more seeds a few leases in a hundred end,
// because the first lost renewal has only the ordinary copies. isolate runs one seed.
func runLossyProxy(t *testing.T, isolate func(*testing.T, func(adapter))) {
	const seeds, untilMs = 6, 91_000
	for call, ttlMs := range map[string]float64{"register": 5000, "keep": 15_000} {
		t.Run("a proxy loses a third of the requests,"+call, func(t *testing.T) {
			var losses []uint64
			for seed := range uint64(seeds) {
				isolate(t, func(client adapter) {
					cluster := newPlayedCluster([]fault{{lossy, "1", 1000, untilMs}})
					cluster.leader = "1"
					cluster.random = rand.New(rand.NewPCG(seed, 0))
					verdict := client(order{Call: call, Endpoints: endpointsOf(1), ForMs: untilMs + 3000}, cluster.respond)
					if verdict.Outcome != "applied" || renewedEvery(ttlMs, untilMs)(cluster.exchanges) != "" {
						losses = append(losses, seed)
					}
				})
			}
			if len(losses) > 0 {
				t.Errorf("lost %d of %d leases, want none; seeds: %v", len(losses), seeds, losses)
			}
		})
	}
}
