package httpapi

//lint:file-ignore SA1019 This file serves the deprecated names.

import (
	"net/http"
	"net/url"
	"time"

	"github.com/gorilla/mux"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps programs working that were written for the release 0fc8240.

func (h *Handler) routeDeprecated(m *mux.Router, identified []string) {
	h.route(m, wire.RoutePurge, endpoint{"POST", []string{"prefix"}, identified, onPrefix(fsm.RightAdmin), h.purge})
}

// purge reports that there is nothing to clean up. The store does that by itself.
func (h *Handler) purge(w http.ResponseWriter, c *call) error {
	if _, err := c.request(); err != nil {
		return err
	}
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	_, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	w.Header()[wire.HeaderOutcome], w.Header()[wire.HeaderReplayed] = outcomes[wire.Applied], booleans[false]
	sendOK(w, &wire.Purged{Prefix: c.query.Get("prefix"), Receipt: wire.Receipt{
		Outcome: wire.Applied, RequestID: c.requestID, Revision: read.StoreRevision, ClockMs: read.ClockMs,
		At: wire.FormatTime(time.Now().UnixMilli()), Node: read.Node,
	}})
	return nil
}

// pointVersion is the version of every enforcement point, because only its latest report is kept.
const pointVersion = 1

// addDeprecatedToReport makes the answer to the report of a point look like that to a put.
func addDeprecatedToReport(header http.Header, body any, c *call, d *fsm.Decision) {
	if d.Op != fsm.KindReport {
		return
	}
	resource, point, _ := c.point() // the route has checked it
	report := body.(*wire.Changed)
	report.Key, report.Version, report.Created = wire.PointsPrefix+url.PathEscape(resource)+"/"+point, pointVersion, new(d.Created)
	c.answerHeaders.set(header, headerETag, wire.FormatETag(d.Revision))
	c.answerHeaders.setNumber(header, wire.HeaderVersion, pointVersion)
}

func addDeprecatedToLock(lock *wire.Lock) { lock.Issuer = "internal" }

func addDeprecatedToStatus(status *wire.Status) { status.LogStore = "wal" }

func addDeprecatedToDecisions(page *wire.Decisions, state *fsm.State) {
	for oldest := range state.Events(0) {
		page.Oldest = oldest.Seq
		break
	}
}

// decisionCounter counts the decisions that a node answers with.
type decisionCounter struct{ *prometheus.CounterVec }

func newDecisionCounter(registry *prometheus.Registry) decisionCounter {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "fencekv_decisions_total",
		Help: "Deprecated: use fencekv_refusals_total and fencekv_request_duration_seconds. Decisions of the store that this node answered with.",
	}, []string{"op", "outcome", "code"})
	registry.MustRegister(counter)
	return decisionCounter{counter}
}

func (c decisionCounter) count(d *fsm.Decision) {
	c.WithLabelValues(d.Op.String(), d.Outcome.String(), string(d.Code)).Inc()
}
