package client

import (
	"context"
	"net/url"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Rollouts returns the latest rollout of each prefix that has one. It accepts Limit.
func (c *Client) Rollouts(ctx context.Context, options ...ReadOption) (*wire.Rollouts, error) {
	return get[wire.Rollouts](ctx, c, wire.RouteRollouts, readQuery(options))
}

// RolloutStatus returns which consumers run the keys under prefix, the worst first. It accepts Limit.
func (c *Client) RolloutStatus(ctx context.Context, prefix string, options ...ReadOption) (*wire.RolloutStatus, error) {
	return get[wire.RolloutStatus](ctx, c, wire.RouteRollouts+"/"+wire.KeyPath(prefix), readQuery(options))
}

// WriteProgress returns which consumers have the write with a revision. name is its key, or a prefix with its keys. It
// does not wait, so call it again while the state is [wire.WriteSpreading].
func (c *Client) WriteProgress(ctx context.Context, name string, revision uint64) (*wire.WriteProgress, error) {
	return get[wire.WriteProgress](ctx, c, wire.RouteRollouts+"/"+wire.KeyPath(name), url.Values{"write": {wire.FormatNumber(revision)}})
}

// AbortRollout undoes the change of a rollout that is running or stuck, and revokes the lock of its
// pipeline. end has the token from RolloutStatus. It accepts Reason, RequestID and RequestBase.
func (c *Client) AbortRollout(ctx context.Context, prefix string, end wire.EndRollout, options ...WriteOption) (*Committed, error) {
	return c.endRollout(ctx, wire.RouteAbort, prefix, end, options)
}

// AcceptRollout is like AbortRollout, but keeps the change. A running pipeline then succeeds.
func (c *Client) AcceptRollout(ctx context.Context, prefix string, end wire.EndRollout, options ...WriteOption) (*Committed, error) {
	return c.endRollout(ctx, wire.RouteAccept, prefix, end, options)
}

func (c *Client) endRollout(ctx context.Context, route, prefix string, end wire.EndRollout, options []WriteOption) (*Committed, error) {
	op, err := newPost(route+wire.KeyPath(prefix), end)
	if err != nil {
		return nil, err
	}
	op.scope = prefix
	return write[Committed](ctx, c, op, options)
}
