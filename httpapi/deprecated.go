package httpapi

//lint:file-ignore SA1019 This file serves the deprecated names.

import (
	"net/http"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps programs working that were written for release 0.1.0.

// deprecated has the handlers of deprecated routes.
type deprecated struct{ states store.Reader }

// purge reports that there is nothing to clean up. The store does that by itself.
func (d deprecated) purge(w http.ResponseWriter, c *call.Call) error {
	if _, err := c.StoreRequest(); err != nil {
		return err
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	_, read, err := d.states.Read(w, c)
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
