package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Configs are the metrics of the route that merges layers.
type Configs struct {
	Merges     prometheus.Counter
	CacheBytes prometheus.Gauge
	Failures   *prometheus.CounterVec
}

func newConfigs(registry *prometheus.Registry, gate *admit.Gate) Configs {
	m := Configs{
		Merges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fencekv_config_merges_total", Help: "Documents merged from layers. Consumers that get the same keys share one.",
		}),
		CacheBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "fencekv_config_cache_bytes", Help: "Memory of the merged documents that consumers share.",
		}),
		Failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_config_failures_total", Help: "Requests for layers that are empty, too large or no longer kept.",
		}, []string{"code"}),
	}
	for _, code := range []wire.Code{wire.CodeKeyNotFound, wire.CodeLimitExceeded, wire.CodeCompacted} {
		m.Failures.WithLabelValues(string(code))
	}
	registry.MustRegister(m.Merges, m.CacheBytes, m.Failures, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_config_waiting", Help: "Consumers that wait for a change until others have reported on it.",
	}, func() float64 { return float64(gate.Usage().AwaitingDelivery) }))
	return m
}
