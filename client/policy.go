package client

import (
	"context"
	"net/http"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Policy is the retention and the quota of a prefix, with what its keys use.
type Policy = wire.Policy

// PolicyChange says what SetPolicy changes. A nil field stays as it is, and 0 turns it off.
type PolicyChange = wire.PolicyChange

// Policies returns the policies on, above and under prefix that you may see, in order of prefix.
func (c *Client) Policies(ctx context.Context, prefix string, options ...ReadOption) ([]Policy, error) {
	q := readQuery(options)
	q.Set("prefix", prefix)
	list, err := get[wire.Policies](ctx, c, wire.RoutePolicies, q)
	if err != nil {
		return nil, err
	}
	return list.Policies, nil
}

// SetPolicy changes the policy of a prefix that ends in a slash. A shorter retention drops older values for
// good. It needs the right admin on the prefix, and for a quota on the folder above. It accepts Reason,
// RequestID and RequestBase.
func (c *Client) SetPolicy(ctx context.Context, prefix string, change PolicyChange, options ...WriteOption) (*Changed, error) {
	opts := collectOptions(options)
	if err := opts.allow("SetPolicy", optReason); err != nil {
		return nil, err
	}
	op, err := newPost(wire.RoutePolicies+"/"+wire.KeyPath(prefix), change)
	if err != nil {
		return nil, err
	}
	op.Method, op.scope = http.MethodPut, prefix
	opts.setRequestFields(&op)
	return send[Changed](ctx, c, op)
}
