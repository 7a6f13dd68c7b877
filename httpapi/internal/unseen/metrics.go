package unseen

import "github.com/prometheus/client_golang/prometheus"

var (
	treesMetric = prometheus.NewDesc("fencekv_unseen_trees",
		"Prefixes with consumers whose reports this node has refused in the last ten minutes, for a right that they still lack. Only the first 100 have series.", nil, nil)
	principalsMetric = prometheus.NewDesc("fencekv_unseen_principals",
		"Principals that follow a prefix, and that its rollouts can't see.", []string{"prefix"}, nil)
	droppedMetric = prometheus.NewDesc("fencekv_unseen_dropped_total",
		"Layers of refused reports that this node had no space to remember.", nil, nil)
)

// Describe implements prometheus.Collector.
func (*Memory) Describe(to chan<- *prometheus.Desc) {
	to <- treesMetric
	to <- principalsMetric
	to <- droppedMetric
}

// Collect implements prometheus.Collector. The right metrics must not show who follows a prefix.
func (m *Memory) Collect(to chan<- prometheus.Metric) {
	var prefixes []string
	var last follower
	principals := map[string]float64{}
	for _, f := range m.followers() {
		if f.prefix != last.prefix {
			prefixes = append(prefixes, f.prefix)
		}
		if f.prefix != last.prefix || f.principal != last.principal {
			principals[f.prefix]++
		}
		last = f
	}
	for _, prefix := range prefixes[:min(len(prefixes), maxListed)] {
		to <- prometheus.MustNewConstMetric(principalsMetric, prometheus.GaugeValue, principals[prefix], prefix)
	}
	to <- prometheus.MustNewConstMetric(treesMetric, prometheus.GaugeValue, float64(len(prefixes)))
	to <- prometheus.MustNewConstMetric(droppedMetric, prometheus.CounterValue, float64(m.dropped.Load()))
}
