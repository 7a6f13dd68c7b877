package httpapi

import (
	"net/http"
	"strconv"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// getRequest says what became of a request.
func (h *Handler) getRequest(w http.ResponseWriter, c *call) error {
	scope, err := c.resource()
	if err != nil {
		return err
	}
	id, err := c.queryRequestID()
	if err != nil {
		return err
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	if record := state.Record(scope, id); record != nil {
		decision := record.Decision()
		fate := fateOf(&decision, state, c.who, read)
		fate.RemainingMs = max(0, record.AtMs+state.Settings().RequestRetentionMs-state.ClockMs())
		if scope != fsm.AccessScope || state.Allows(c.who, fsm.RightAccess, "") {
			fate.Author = record.Principal
		}
		sendOK(w, fate)
		return nil
	}
	if waiter := state.Waiter(scope, id); waiter != nil {
		sendOK(w, &wire.Fate{
			Scope: scope, RequestID: id, State: wire.RequestWaiting, Op: fsm.KindAcquire.String(),
			Holder: waiter.Holder, RemainingMs: remainingMs(state, waiter.DeadlineMs), Read: read,
		})
		return nil
	}
	return &problem{
		code:   wire.CodeRequestNotFound,
		detail: "there is no record of the request " + strconv.Quote(id) + " in the scope " + strconv.Quote(scope),
		facts: wire.Facts{
			Resource: scope, RequestID: id, Horizon: state.Horizon(),
			Revision: state.Revision(), ClockMs: state.ClockMs(),
		},
	}
}

// sealRequest makes sure that a request never takes effect, unless it already has.
func (h *Handler) sealRequest(w http.ResponseWriter, c *call) error {
	scope, err := c.resource()
	if err != nil {
		return err
	}
	if c.requestID, err = c.queryRequestID(); err != nil {
		return err
	}
	w.Header().Set(wire.HeaderIdempotencyKey, wire.FormatRequestID(c.requestID))
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	return h.submit(w, c, &fsm.Seal{Scope: scope})
}

// fateOf turns the recorded decision on a request into an answer for who.
func fateOf(d *fsm.Decision, state *fsm.State, who fsm.Who, read wire.Read) *wire.Fate {
	fate := &wire.Fate{
		Scope: d.Resource, RequestID: d.RequestID, State: wire.RequestApplied, Op: d.Op.String(),
		Revision: d.Revision, Version: d.Version, Created: d.Created, Token: d.Token, Holder: d.Holder, Read: read,
	}
	switch d.Code {
	case fsm.Sealed:
		if fate.State = wire.RequestSealed; d.Horizon != 0 {
			fate.State = wire.RequestUnknown
		}
	case fsm.RevisionMismatch, fsm.KeyNotFound:
		fate.State, fate.Code = wire.RequestRefused, wire.Code(d.Code)
		// The keys of a transaction don't have to be under its resource.
		if d.Key == d.Resource || state.Allows(who, fsm.RightRead, d.Key) {
			fate.Key, fate.Current = d.Key, &d.Current
		}
	}
	return fate
}
