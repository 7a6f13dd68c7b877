package httpapi

//lint:file-ignore SA1019 This file serves the deprecated names.

import (
	"net/http"
	"time"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps programs working that were written for release 0.1.0.

func (h *Handler) routeDeprecated(m *mux.Router, identified []string) {
	h.route(m, wire.RoutePurge, endpoint{"POST", call.Ordinary, []string{"prefix"}, identified, onPrefix(fsm.RightAdmin), h.purge})
}

// purge reports that there is nothing to clean up. The store does that by itself.
func (h *Handler) purge(w http.ResponseWriter, c *call.Call) error {
	if _, err := c.StoreRequest(); err != nil {
		return err
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	_, read, err := h.states.Read(w, c)
	if err != nil {
		return err
	}
	w.Header()[wire.HeaderOutcome], w.Header()[wire.HeaderReplayed] = call.Outcomes[wire.Applied], call.Booleans[false]
	call.SendOK(w, &wire.Purged{Prefix: c.Query.Get("prefix"), Receipt: wire.Receipt{
		Outcome: wire.Applied, RequestID: c.RequestID, Revision: read.StoreRevision, ClockMs: read.ClockMs,
		At: wire.FormatTime(time.Now().UnixMilli()), Node: read.Node,
	}})
	return nil
}
