package httpapi

import (
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

// newCall returns the call for r. Call release when it is answered.
func (h *Handler) newCall(r *http.Request) call {
	return call{Request: r, ticket: h.gate.NewTicket(classOf(r.URL.Path)), bodyTimeout: h.bodyTimeout}
}

func classOf(path string) admit.Class {
	switch {
	case strings.HasPrefix(path, wire.RouteRenew), strings.HasPrefix(path, wire.RouteRelease):
		return admit.Holder
	case strings.HasPrefix(path, wire.RouteTerraform):
		return admit.Bulk
	}
	return admit.Ordinary
}

// admit decides whether the node works on c, and returns how long a write must wait first. Every HTTP
// request, compact call and line of a batch passes here.
//
// checkRights is access.require, or access.requireAtOnce for a goroutine that must not wait.
func (h *Handler) admit(c *call, checkRights func(*call) error) (time.Duration, error) {
	if err := checkRights(c); err != nil {
		return 0, err
	}
	return c.ticket.Admit(c.countsFor(), mutates(c.Method))
}

// awaitAdmission is admit for a call that has a goroutine, and so can wait.
func (h *Handler) awaitAdmission(c *call) error {
	delay, err := h.admit(c, h.access.require)
	if err != nil {
		return err
	}
	return admit.Sleep(c.Context(), delay)
}

// countsFor returns whose quotas c uses.
func (c *call) countsFor() admit.Caller {
	switch {
	case forwardedBy(c.Request) != "": // the other node has counted it
		return admit.Caller{}
	case c.needs == nil: // everybody may send it, so nobody has looked who did
		return admit.Caller{Stranger: c.network()}
	}
	return admit.Caller{Principal: c.who.Principal, Limits: c.permission.limits}
}

func (c *call) network() netip.Prefix { return NetworkOf(addressOf(c.Request)) }

// release gives up the body, and what is counted for the call. It may be called again.
func (c *call) release() {
	c.ticket.Release()
	c.body = nil
}

// finish sends what is left of the answer. Call it before release, so that the call counts until then.
//
// net/http would send a short answer later. Over HTTP/2, a caller can keep it from doing so, on any number
// of streams. Over HTTP/1.1 there is only one answer on each connection.
func (c *call) finish(w http.ResponseWriter) {
	if c.ProtoMajor != 2 || forwardedBy(c.Request) != "" {
		return
	}
	if !c.permission.granted && !c.ticket.HasPrincipal() && c.ticket.StartStranger(c.network()) != nil {
		panic(http.ErrAbortHandler) // resets the stream, because no answer can be sent
	}
	if c.ticket.Waiting() == admit.ForLock && c.permission.granted && !c.ticket.Resume(c.countsFor()) {
		panic(http.ErrAbortHandler)
	}
	flushShort(w)
}
