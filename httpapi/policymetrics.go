package httpapi

import "github.com/prometheus/client_golang/prometheus"

func prefixDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("fencekv_prefix_"+name, help, []string{"prefix"}, nil)
}

var (
	prefixBytes      = prefixDesc("bytes", "Size of the keys under a prefix with a policy, history included.")
	prefixKeys       = prefixDesc("keys", "Keys under a prefix with a policy.")
	prefixBytesLimit = prefixDesc("bytes_limit", "Quota of bytes of a prefix, if it has one.")
	prefixKeysLimit  = prefixDesc("keys_limit", "Quota of keys of a prefix, if it has one.")

	prefixLockBytes      = prefixDesc("lock_bytes", "Size of the locks, fences and waiters under a prefix with a quota.")
	prefixLockBytesLimit = prefixDesc("lock_bytes_limit", "Size from which a prefix with a quota gets no locks on new names.")
)

// policyCollector reads the usage of each policy for each scrape.
type policyCollector struct{ node Node }

// Describe implements prometheus.Collector.
func (policyCollector) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{prefixBytes, prefixKeys, prefixBytesLimit, prefixKeysLimit, prefixLockBytes, prefixLockBytesLimit} {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c policyCollector) Collect(to chan<- prometheus.Metric) {
	state, _ := c.node.Stale()
	for p := range state.Policies() {
		send := func(desc *prometheus.Desc, n int64) {
			to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), p.Prefix)
		}
		send(prefixBytes, p.Usage.Bytes)
		send(prefixKeys, p.Usage.Keys)
		if p.MaxBytes > 0 {
			send(prefixBytesLimit, p.MaxBytes)
		}
		if p.MaxKeys > 0 {
			send(prefixKeysLimit, p.MaxKeys)
		}
		if limit := state.MaxLockBytes(p); limit > 0 {
			send(prefixLockBytes, p.LockBytes)
			send(prefixLockBytesLimit, limit)
		}
	}
}
