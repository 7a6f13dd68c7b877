package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Whoami returns the principal of the client, with its rights.
func (c *Client) Whoami(ctx context.Context) (*wire.Caller, error) {
	return get[wire.Caller](ctx, c, wire.RouteWhoami, nil)
}

// Access returns who may do what.
func (c *Client) Access(ctx context.Context) (*wire.Access, error) {
	return get[wire.Access](ctx, c, wire.RouteAccess, nil)
}

// ChangeAccess changes principals and issuers. It returns a [RevisionMismatchError] if somebody else
// has done so since change.IfRevision.
func (c *Client) ChangeAccess(ctx context.Context, change wire.AccessChange) (*wire.AccessChanged, error) {
	return post[wire.AccessChanged](ctx, c, Call{Path: wire.RouteAccess, WithRequestID: true}, change)
}

// CheckIssuer lets one node try to fetch the keys of an issuer.
func (c *Client) CheckIssuer(ctx context.Context, name string) (*wire.IssuerCheck, error) {
	const fetchTimeout = 5 * time.Second // of the node
	return send[wire.IssuerCheck](ctx, c, Call{Method: http.MethodGet, Path: wire.RouteIssuerCheck, Query: url.Values{"name": {name}}, Wait: fetchTimeout})
}
