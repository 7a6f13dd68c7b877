package httpapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Limits for the answer of another member.
const (
	healthTimeout  = readyTimeout + time.Second
	maxHealthBytes = 1 << 20
)

// getClusterHealth asks all members how they are doing. The console needs that, because a browser can
// only call the node that served the page.
//
// It answers a client for all members, and another member for this node only. Like getStatus, it
// needs no leader.
func (h *Handler) getClusterHealth(w http.ResponseWriter, c *call) error {
	allowed := h.access.mayDiagnose(c, h.node.Access())
	if forwardedBy(c.Request) != "" {
		own := wire.MemberHealth{Health: wire.HealthUnknown}
		if allowed {
			own = h.ownHealth(c.Context())
		}
		sendOK(w, &own)
		return nil
	}
	if !allowed {
		if err := h.access.require(c); err != nil { // the credential may be new
			return err
		}
	}
	members := h.cluster().Members
	all := make([]wire.MemberHealth, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			if m.Name == h.name {
				all[i] = h.ownHealth(c.Context())
			} else if err := h.askHealth(c, m.Name, &all[i]); err != nil {
				h.log.Debug("ask for health", "member", m.Name, "error", err)
				all[i] = wire.MemberHealth{Health: wire.HealthUnreachable}
			}
			all[i].Member = m
		})
	}
	asking.Wait()
	sendOK(w, &wire.ClusterHealth{Members: all, Node: h.name})
	return nil
}

// askHealth uses the connection for forwarded requests, so the caller's secret stays on this node.
func (h *Handler) askHealth(c *call, member string, into *wire.MemberHealth) error {
	ctx, cancel := context.WithTimeout(c.Context(), healthTimeout)
	defer cancel()
	caller, err := json.Marshal(c.who)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+member+wire.RouteClusterHealth, nil)
	if err != nil {
		return err
	}
	request.Header.Set(headerCaller, string(caller))
	answer, err := h.forwarder.proxy.Transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		into.Health = wire.HealthUnknown
		return nil
	}
	return json.NewDecoder(io.LimitReader(answer.Body, maxHealthBytes)).Decode(into)
}

func (h *Handler) ownHealth(ctx context.Context) wire.MemberHealth {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	own := wire.MemberHealth{Health: wire.HealthReady}
	if h.node.Ready(ctx) != nil {
		own.Health = wire.HealthNotReady
	}
	state, _ := h.node.Stale()
	own.Status = h.fullStatus(state)
	own.Traffic, own.Lag = h.metrics.summarize()
	return own
}

// summarize returns the few metrics that the console shows.
func (m *metrics) summarize() (t *wire.Traffic, lag map[string]uint64) {
	bounds := cluster.LatencyBuckets()
	empty := func() wire.Histogram { return make(wire.Histogram, len(bounds)+1) }
	t, lag = &wire.Traffic{Reads: empty(), Writes: empty(), LogWrites: empty()}, make(map[string]uint64)
	for _, seconds := range bounds {
		t.BoundsMs = append(t.BoundsMs, seconds*1000)
	}
	families, _ := m.registry.Gather() // if one collector fails, it still returns the others
	for _, family := range families {
		for _, series := range family.GetMetric() {
			switch family.GetName() {
			case "fencekv_request_duration_seconds":
				if mutates(labelOf(series, "method")) {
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
