package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// links turns connections into links, and ends them when the node stops. net/http forgets a
// connection after its Upgrade.
type links struct {
	handler *Handler
	routes  [link.Ops]compactRoute

	closed context.Context // ends with Handler.Close
	close  context.CancelFunc
}

// compactRoute is what a compact call shares with its HTTP endpoint.
type compactRoute struct {
	traits   call.Traits
	needs    needs
	duration prometheus.Observer
}

func newLinks(h *Handler) *links {
	l := &links{handler: h}
	l.closed, l.close = context.WithCancel(context.Background())
	h.metrics.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_links", Help: "Connections over which a Go client sends many calls at once.",
	}, func() float64 { return float64(h.gate.Usage().Links) }))
	return l
}

// addRoute remembers e if it has a compact form.
func (l *links) addRoute(route string, e endpoint) {
	for op := range link.Ops {
		if method, path := op.Route(); method == e.method && path == route {
			l.routes[op] = compactRoute{e.traits, e.needs, l.handler.metrics.Requests.WithLabelValues(method, route)}
		}
	}
}

// upgrade serves a link until it ends. The Upgrade needs no right, because it grants none: its
// credential is checked again for each call.
func (l *links) upgrade(w http.ResponseWriter, c *call.Call) error {
	asked := c.Header.Get("Upgrade") == link.Protocol && strings.Contains(strings.ToLower(c.Header.Get("Connection")), "upgrade")
	if !asked || c.Method != http.MethodGet || c.Proto != "HTTP/1.1" || call.ForwardedBy(c.Request) != "" {
		return problem.Invalid("Upgrade", "must be %s, in a GET over HTTP/1.1 with Connection: Upgrade", link.Protocol)
	}
	h, wait := l.handler, admit.ForCalls
	if c.Prefers(wire.PreferStandby) {
		wait = admit.ForFailover
	}
	if err := c.Ticket.StartWaiting(wait); err != nil {
		return err
	}
	if h.draining.Err() != nil {
		return problem.ErrDraining
	}
	store := h.answers.Store.Value() // compact calls and answers name none, so the client needs it now
	if store == nil {
		return answer.ErrNoStore
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("take over the connection: %w", err)
	}
	frames := link.NewConn(conn, buffered.Reader)
	defer frames.Close()
	defer context.AfterFunc(l.closed, frames.Close)()
	_ = conn.SetWriteDeadline(time.Now().Add(call.PieceTimeout)) // if this fails, so does the write
	fmt.Fprintf(buffered, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n%s: %s\r\n%s: %s\r\n\r\n",
		link.Protocol, wire.HeaderNode, h.name, wire.HeaderStore, store[0])
	if err = buffered.Flush(); err == nil {
		served := newLinkConn(h, c.WithContext(context.WithValue(c.Context(), call.LinkKey{}, true)), frames)
		if wait == admit.ForFailover {
			served.standby = conn
			markStandby(conn, true)
		}
		err = served.serve()
	}
	h.log.Debug("link ended", "address", c.RemoteAddr, "reason", err)
	return nil
}

// await waits until all links have ended.
func (l *links) await(ctx context.Context) error {
	for l.handler.gate.Usage().Links > 0 {
		if err := admit.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
