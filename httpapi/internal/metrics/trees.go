package metrics

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxTrees limits the trees that have series. Those that need attention come first.
const maxTrees = 100

var (
	rolloutCache  = prometheus.NewDesc("fencekv_rollout_cache_bytes", "Memory of decoded reports and records. Near its limit of 32 MiB, status gets slower.", nil, nil)
	followedTrees = prometheus.NewDesc("fencekv_followed_trees", "Prefixes with consumers or an unfinished rollout. Only the worst 100 have series.", nil, nil)
	changeState   = prometheus.NewDesc("fencekv_change_state", "1 for the state of the newest change of a followed prefix, and 0 for the others.", []string{"prefix", "state"}, nil)
	continued     = prometheus.NewDesc("fencekv_change_continued", "1 for a prefix whose rollout a node continues, because its pipeline is gone.", []string{"prefix"}, nil)
	consumers     = prometheus.NewDesc("fencekv_consumers", "Consumers of a prefix. Those that lag also count as trying or waiting.", []string{"prefix", "state"}, nil)
	canaryWaiting = prometheus.NewDesc("fencekv_canary_waiting", "Consumers that keep their values until the canary of a write under the prefix is healthy, by its state: waiting, trying, failing, refused or lost.", []string{"prefix", "state"}, nil)
	refusalCauses = prometheus.NewDesc("fencekv_refusal_causes", "Services with failing consumers: found if a canary or a rollout blames a change of the prefix, otherwise unclear.", []string{"prefix", "state"}, nil)
	sickCauses    = prometheus.NewDesc("fencekv_sickness_causes", "Those of fencekv_refusal_causes whose consumers all run, and fail their health checks.", []string{"prefix", "state"}, nil)
)

// treeCollector says how the consumers of each prefix are doing. It walks over all their keys.
type treeCollector struct{ node Node }

// Describe implements prometheus.Collector.
func (treeCollector) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{rolloutCache, followedTrees, changeState, continued, consumers, canaryWaiting, refusalCauses, sickCauses} {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c treeCollector) Collect(to chan<- prometheus.Metric) {
	s, _ := c.node.Stale()
	now, readsAll := expiry.ClockOf(c.node).Now(), func(string) bool { return true }
	trees, causes := rollouts.Trees(s, now, readsAll)
	trees, count := canaries.AddToTrees(s, trees, maxTrees, now, readsAll)
	rollouts.AdviseReleased(causes, canaries.OfTrees(trees)...)
	to <- prometheus.MustNewConstMetric(followedTrees, prometheus.GaugeValue, float64(count))
	to <- prometheus.MustNewConstMetric(rolloutCache, prometheus.GaugeValue, float64(rollouts.CacheBytes()))
	counted, sick := map[[2]string]float64{}, map[[2]string]float64{}
	for _, cause := range causes {
		labels := [2]string{cause.Prefix, map[bool]string{true: "found", false: "unclear"}[cause.Found]}
		counted[labels]++
		if cause.Sick == cause.Consumers && cause.Crashed == 0 {
			sick[labels]++
		}
	}
	for labels, n := range sick {
		to <- prometheus.MustNewConstMetric(sickCauses, prometheus.GaugeValue, n, labels[:]...)
	}
	for labels, n := range counted {
		to <- prometheus.MustNewConstMetric(refusalCauses, prometheus.GaugeValue, n, labels[:]...)
	}
	for labels, n := range countWaiting(trees) {
		to <- prometheus.MustNewConstMetric(canaryWaiting, prometheus.GaugeValue, n, labels[:]...)
	}
	for _, t := range trees {
		if t.ContinuedBy != "" { // only what needs a person is stuck
			t.State = wire.RolloutRolling
		}
		for _, state := range []string{wire.RolloutRolling, wire.RolloutHealthy, wire.RolloutRefused, wire.RolloutStuck} {
			to <- prometheus.MustNewConstMetric(changeState, prometheus.GaugeValue, map[bool]float64{true: 1}[t.State == state], t.Prefix, state)
		}
		if t.ContinuedBy != "" {
			to <- prometheus.MustNewConstMetric(continued, prometheus.GaugeValue, 1, t.Prefix)
		}
		for state, n := range map[string]int64{
			wire.ConsumerHealthy: t.Counts.Healthy, wire.ConsumerTrying: t.Counts.Trying, wire.ConsumerWaiting: t.Counts.Waiting,
			wire.ConsumerRefused: t.Counts.Refused, wire.ConsumerLost: t.Counts.Lost, wire.ConsumerGone: t.Counts.Gone,
			wire.ConsumerDropped: t.Counts.Dropped, "lagging": t.Counts.Lagging,
		} {
			to <- prometheus.MustNewConstMetric(consumers, prometheus.GaugeValue, float64(n), t.Prefix, state)
		}
	}
}

// countWaiting returns how many consumers wait, by the prefix that has the write, and the state of their canary.
func countWaiting(trees []wire.FollowedTree) map[[2]string]float64 {
	waiting := map[[2]string]float64{}
	for _, t := range trees {
		inTree := map[[2]string]float64{}
		for _, c := range t.Canaries {
			if c.State == wire.ConsumerTrying && c.Failing {
				c.State = "failing"
			}
			inTree[[2]string{cmp.Or(c.Prefix, t.Prefix), c.State}] += float64(c.Waiting)
		}
		for labels, n := range inTree { // each layer of a service lists the same canary
			waiting[labels] = max(waiting[labels], n)
		}
	}
	return waiting
}
