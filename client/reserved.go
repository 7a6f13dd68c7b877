package client

import (
	"context"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// This file reserves connections for renewals. On a shared one they would wait behind large values, and
// watches could take the last one that the process or the node allows.

func (op *Call) isRenewal() bool {
	return op.compact != nil && op.compact.Op == link.Renew || strings.HasPrefix(op.Path, wire.RouteRenew)
}

// renewalWay returns the way whose link takes a renewal to endpoint. While only the shared link is open, it
// is that one. A new connection takes long on a slow line, and there may be none left.
func (c *Client) renewalWay(endpoint nodes.Target, token string) *way {
	ways := c.ways.at(endpoint)
	switch {
	case ways.reserved.currentLink(token) != nil:
		return ways.reserved
	case ways.shared.usesHTTP(): // a second Upgrade would fare no better
		return ways.shared
	case ways.shared.currentLink(token) == nil:
		return ways.reserved
	}
	ways.reserved.prepareLink(token)
	return ways.shared
}

// renewalTarget returns where urgent renewals go.
func (c *Client) renewalTarget() nodes.Target {
	next, _ := c.nodes.Next(urgentRenewals, nil)
	return next
}

// reserveConnection opens the connection for renewals before they need it. The renewer calls it regularly.
func (c *Client) reserveConnection() {
	endpoint, token := c.renewalTarget(), c.AuthToken()
	if c.nodes.IsConnecting() { // renewals will probably go there
		return
	}
	ways := c.ways.at(endpoint)
	if !ways.shared.usesHTTP() {
		c.renewalWay(endpoint, token)
		return
	}
	if _, canReserve := c.sharedTransport(endpoint).(*http.Transport); canReserve && ways.reserved.isCold() {
		ctx, cancel := context.WithTimeout(withReserved(context.Background()), c.cfg.tryTimeout())
		defer cancel()
		if response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteHealth}, endpoint, token); err == nil {
			_, _ = readBody(response) // only the connection matters
			response.Body.Close()
		}
	}
}

// awaitsReservedHTTP reports whether reserveConnection has yet to open an HTTP connection to endpoint. Until
// then, renewals use the shared ones, as in renewalWay.
func (c *Client) awaitsReservedHTTP(endpoint nodes.Target) bool {
	_, canReserve := c.sharedTransport(endpoint).(*http.Transport)
	return canReserve && !c.ways.at(endpoint).reserved.hasHTTPConnection()
}

func (c *Client) sharedTransport(endpoint nodes.Target) http.RoundTripper {
	if _, ours := c.http.Transport.(*fileTransport); !ours && c.dialer == nil {
		return c.http.Transport
	}
	return c.dialer.transport(currentTransport(c.http.Transport), endpoint)
}

type reservedKey struct{}

// withReserved returns a context whose HTTP requests use the reserved connections.
func withReserved(ctx context.Context) context.Context {
	return context.WithValue(ctx, reservedKey{}, true)
}

// httpWay returns the way for an HTTP request under ctx.
func (c *Client) httpWay(ctx context.Context, endpoint nodes.Target) *way {
	if ctx.Value(reservedKey{}) != nil {
		return c.ways.at(endpoint).reserved
	}
	return c.ways.at(endpoint).shared
}
