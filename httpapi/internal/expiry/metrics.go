package expiry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxSeries limits each metric to the credentials that expire first.
const maxSeries = 100

var (
	expires = prometheus.NewDesc("fencekv_credential_expiry_timestamp_seconds",
		"When the first secret or client certificate of a principal expires. Only for the 100 that come first.", []string{"principal", "kind"}, nil)
	lastUse = prometheus.NewDesc("fencekv_credential_last_use_timestamp_seconds",
		"When that secret or certificate was last used, or 0.", []string{"principal", "kind"}, nil)
)

// Collector makes metrics from the rules that it returns.
type Collector func() *fsm.Access

// Describe implements prometheus.Collector.
func (Collector) Describe(to chan<- *prometheus.Desc) {
	to <- expires
	to <- lastUse
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(to chan<- prometheus.Metric) {
	rules, seen := c(), map[[2]string]bool{}
	if !rules.AccessControl() {
		return
	}
	for _, e := range List(rules, time.Now()) {
		labels := [2]string{e.Principal, e.Kind}
		if e.Expires.IsZero() || len(seen) == maxSeries {
			return
		}
		if p := rules.Principal(e.Principal); seen[labels] || e.State == wire.ExpiryReplaced || p == nil || p.Disabled {
			continue
		}
		seen[labels] = true
		to <- prometheus.MustNewConstMetric(expires, prometheus.GaugeValue, float64(e.Expires.Unix()), labels[:]...)
		to <- prometheus.MustNewConstMetric(lastUse, prometheus.GaugeValue, float64(max(0, e.LastUsed.Unix())), labels[:]...)
	}
}
