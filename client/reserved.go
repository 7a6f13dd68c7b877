package client

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// This file reserves connections for renewals. On a shared one they would wait behind large values, and
// watches could take the last one that the process or the node allows.

func (op *Call) isRenewal() bool {
	return op.compact != nil && op.compact.Op == link.Renew || strings.HasPrefix(op.Path, wire.RouteRenew)
}

// renewalLinks returns the links over which a renewal reaches endpoint. While only the shared link is open, it
// uses that one. A new connection takes long on a slow line, and there may be none left.
func (c *Client) renewalLinks(endpoint target, token string) *links {
	if c.reservedLinks.current(endpoint, token) != nil || c.links.current(endpoint, token) == nil {
		return c.reservedLinks
	}
	if !c.budget.isOpening() { // no call waits for this one
		c.reservedLinks.open(endpoint, token, urgent)
	}
	return c.links
}

// reserveConnection opens the connection for renewals before they need it. The renewer calls it regularly.
func (c *Client) reserveConnection() {
	endpoint, token := c.nextEndpoint(), c.AuthToken()
	if !c.cfg.PlainHTTP && !c.links.isRefused(endpoint) {
		c.renewalLinks(endpoint, token)
		return
	}
	if _, canReserve := c.sharedTransport(endpoint).(*http.Transport); canReserve && c.reservedHTTP.isCold(endpoint) {
		ctx, cancel := context.WithTimeout(withReserved(context.Background()), c.cfg.tryTimeout())
		defer cancel()
		if response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteHealth}, endpoint, token); err == nil {
			_, _ = readBody(response) // only the connection matters
			response.Body.Close()
		}
	}
}

// awaitsReservedHTTP reports whether reserveConnection has yet to open an HTTP connection to endpoint. Until
// then, renewals use the shared ones, as in renewalLinks.
func (c *Client) awaitsReservedHTTP(endpoint target) bool {
	_, canReserve := c.sharedTransport(endpoint).(*http.Transport)
	return canReserve && !c.reservedHTTP.isOpen(endpoint)
}

func (c *Client) sharedTransport(endpoint target) http.RoundTripper {
	if _, ours := c.http.Transport.(*fileTransport); !ours && c.dialer == nil {
		return c.http.Transport
	}
	return c.dialer.transport(currentTransport(c.http.Transport), endpoint)
}

type reservedKey struct{}

// withReserved returns a context whose HTTP requests use the reserved connections. A context gets through
// whatever the caller has wrapped around a fileTransport.
func withReserved(ctx context.Context) context.Context {
	return context.WithValue(ctx, reservedKey{}, true)
}

// reservedTransports has the copies of transports that carry only renewals. The zero value is ready for use.
type reservedTransports struct {
	mu sync.Mutex // guards to
	to map[target]reservedTransport
}

type reservedTransport struct {
	ownTransport
	used, answered time.Time
}

// choose returns shared, or its copy if ctx comes from withReserved. Only an http.Transport can be copied.
func (r *reservedTransports) choose(ctx context.Context, shared http.RoundTripper, endpoint target) http.RoundTripper {
	base, ok := shared.(*http.Transport)
	if !ok || ctx.Value(reservedKey{}) == nil {
		return shared
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.to[endpoint]
	if t.base != base {
		if t.own != nil { // the certificates have changed
			t.own.CloseIdleConnections()
		}
		t.base, t.own = base, base.Clone()
		if tls := t.own.TLSClientConfig; tls != nil && slices.Contains(tls.NextProtos, "h2") {
			t.own.ForceAttemptHTTP2 = true // or the copy may offer HTTP/2 without speaking it
		}
	}
	if r.to == nil {
		r.to = map[target]reservedTransport{}
	}
	t.used = time.Now()
	r.to[endpoint] = t
	return t.own
}

// noteResponse notes that a request under ctx has got a response.
func (r *reservedTransports) noteResponse(ctx context.Context, endpoint target) {
	if ctx.Value(reservedKey{}) == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if t, ok := r.to[endpoint]; ok {
		t.answered = time.Now()
		r.to[endpoint] = t
	}
}

func (r *reservedTransports) isOpen(endpoint target) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.to[endpoint].answered) < idleTimeout
}

// isCold reports whether the connection to endpoint was never opened, or will soon close because it is idle.
func (r *reservedTransports) isCold(endpoint target) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.to[endpoint].used) > idleTimeout/2
}

// reconnect makes the next renewal at endpoint use a new connection.
func (r *reservedTransports) reconnect(endpoint target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t, ok := r.to[endpoint]; ok {
		t.own.CloseIdleConnections()
	}
}

func (r *reservedTransports) closeIdleConnections() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.to {
		t.own.CloseIdleConnections()
	}
}
