package client

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// writeOnlyKeysPerCall is the most that a node accepts.
const writeOnlyKeysPerCall = 4_000

// WriteOnly returns those of keys that a schema marks as writeOnly. Don't show or log their values. The
// keys need not exist, and you need the right to read or write them, but none on their schemas.
func (c *Client) WriteOnly(ctx context.Context, keys []string) (map[string]bool, error) {
	marks, err := c.WriteOnlyMarks(ctx, keys)
	maps.DeleteFunc(marks, func(_ string, isWriteOnly bool) bool { return !isWriteOnly })
	return marks, err
}

// WriteOnlyMarks is like WriteOnly, and also has false for each key that a schema marks with writeOnly: false.
func (c *Client) WriteOnlyMarks(ctx context.Context, keys []string) (map[string]bool, error) {
	found := map[string]bool{}
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return strings.HasPrefix(key, "_") }) // they have no schema
	for part := range slices.Chunk(keys, writeOnlyKeysPerCall) {
		op, err := newPost(wire.RouteWriteOnly, wire.WriteOnlyQuery{Keys: part})
		if err != nil {
			return nil, err
		}
		op.WithRequestID = false
		answer, _, err := doJSON[wire.WriteOnly](ctx, c, op)
		if err != nil {
			return nil, err
		}
		for _, key := range answer.Shown {
			found[key] = false
		}
		for _, key := range answer.WriteOnly {
			found[key] = true
		}
	}
	return found, nil
}
