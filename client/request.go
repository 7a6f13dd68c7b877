package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Fate says what happened to a request. State is wire.RequestApplied, wire.RequestRefused,
// wire.RequestSealed, wire.RequestWaiting or wire.RequestUnknown.
type Fate = wire.Fate

// RequestFate looks up what happened to a request, for example after an [UnknownError]. Scope is
// the key that was written, or the resource of the lock or transaction.
//
// It returns a [NotFoundError] if the store has no record of the request. The request may still be
// on its way then. Use Seal to rule that out.
func (c *Client) RequestFate(ctx context.Context, scope, id string, options ...ReadOption) (*Fate, error) {
	q := readQuery(options)
	q.Set("id", wire.FormatRequestID(id))
	return get[Fate](ctx, c, wire.RouteRequests+wire.KeyPath(scope), q)
}

// Seal makes sure that a request never takes effect from now on. Call it before you do something
// that must not happen in addition to the request, for example a refund. If the returned State is
// wire.RequestSealed, the request had no effect. If the store had already decided on it, State says
// how.
//
// Scope is the same as for RequestFate. Base is [UnknownError.RequestBase]. Pass it if you have it:
// the store forgets requests after a while (10 minutes by default). With the base it then returns a
// [RequestExpiredError]. Without it, State is wire.RequestUnknown instead of wire.RequestSealed
// once the store has forgotten any request.
func (c *Client) Seal(ctx context.Context, scope, id string, base *uint64) (*Fate, error) {
	return send[Fate](ctx, c, newSeal(scope, id, base))
}

func newSeal(scope, id string, base *uint64) Call {
	return Call{
		Method: http.MethodPost, Path: wire.RouteSeal + wire.KeyPath(scope),
		Query: url.Values{"id": {wire.FormatRequestID(id)}}, RequestBase: base,
	}
}
