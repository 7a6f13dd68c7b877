package metrics

import (
	"strings"

	dto "github.com/prometheus/client_model/go"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Summarize returns the few metrics that the console shows.
func (m *Set) Summarize() (t *wire.Traffic, lag map[string]uint64) {
	bounds := cluster.LatencyBuckets()
	empty := func() wire.Histogram { return make(wire.Histogram, len(bounds)+1) }
	t, lag = &wire.Traffic{Reads: empty(), Writes: empty(), LogWrites: empty()}, make(map[string]uint64)
	for _, seconds := range bounds {
		t.BoundsMs = append(t.BoundsMs, seconds*1000)
	}
	families, _ := m.Registry.Gather() // if one collector fails, it still returns the others
	for _, family := range families {
		for _, series := range family.GetMetric() {
			switch family.GetName() {
			case "fencekv_request_duration_seconds":
				if call.Mutates(labelOf(series, "method")) {
					addHistogram(t.Writes, series)
				} else if strings.HasPrefix(labelOf(series, "route"), wire.RouteKV) {
					addHistogram(t.Reads, series)
				}
			case "fencekv_log_write_duration_seconds":
				addHistogram(t.LogWrites, series)
			case "fencekv_tokens_issued_total":
				t.Grants += uint64(series.GetCounter().GetValue())
			case "fencekv_refusals_total":
				t.Refusals += uint64(series.GetCounter().GetValue())
			case "fencekv_member_lag_entries":
				lag[labelOf(series, "member")] = uint64(series.GetGauge().GetValue())
			}
		}
	}
	return t, lag
}

func addHistogram(sum wire.Histogram, series *dto.Metric) {
	for i, bucket := range series.GetHistogram().GetBucket() {
		sum[i] += bucket.GetCumulativeCount()
	}
	sum[len(sum)-1] += series.GetHistogram().GetSampleCount()
}

func labelOf(series *dto.Metric, name string) string {
	for _, label := range series.GetLabel() {
		if label.GetName() == name {
			return label.GetValue()
		}
	}
	return ""
}
