package doctor

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// series are the metrics of a node by name. Checks that use them agree with the alerts.
type series map[string]*dto.MetricFamily

// readSeries returns nil if the node doesn't send its metrics.
func readSeries(ctx context.Context, n *survey.Node) series {
	answer, err := n.Get(ctx, wire.RouteMetrics)
	if err != nil || answer.Code != http.StatusOK {
		return nil
	}
	return parseSeries(answer.Body)
}

func parseSeries(text []byte) series {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	all, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		return nil
	}
	return all
}

// byPrefix returns the values of a gauge. If state is not empty, it takes only those with that label.
func (s series) byPrefix(name, state string) map[string]int64 {
	return s.byLabel(name, "prefix", "state", state)
}

// byLabel returns the values of a gauge by one label. It takes those in which the label filter is want.
func (s series) byLabel(name, label, filter, want string) map[string]int64 {
	values := map[string]int64{}
	for _, m := range s["fencekv_"+name].GetMetric() {
		labels := map[string]string{}
		for _, l := range m.GetLabel() {
			labels[l.GetName()] = l.GetValue()
		}
		if labels[filter] == want {
			values[labels[label]] = int64(m.GetGauge().GetValue())
		}
	}
	return values
}

// newestSeries returns the metrics of the newest build that has applied the most. If there are none, it
// notes that in c.
func newestSeries(c *Check, f *facts) series {
	senders := slices.DeleteFunc(slices.Clone(f.seen), func(n node) bool { return n.series == nil })
	if len(senders) == 0 {
		if len(f.seen) > 0 {
			c.add(Warn, "Let proxies pass /metrics, or use the address of a node.", "No node has sent its metrics.")
		}
		return nil
	}
	return slices.MaxFunc(senders, func(a, b node) int {
		return cmp.Or(cmp.Compare(a.Status.KnownLevel, b.Status.KnownLevel), cmp.Compare(a.Status.AppliedIndex, b.Status.AppliedIndex))
	}).series
}
