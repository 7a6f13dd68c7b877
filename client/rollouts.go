package client

import (
	"context"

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
