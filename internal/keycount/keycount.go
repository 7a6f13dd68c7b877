// Package keycount lets the command line see how far the Go client is in reading a large prefix. The
// count travels in the context, so that it adds nothing to the client's API.
package keycount

import (
	"context"
	"sync/atomic"
)

type contextKey struct{}

// Start returns a context under which the client counts the keys that it lists.
func Start(ctx context.Context) (context.Context, *atomic.Int64) {
	count := new(atomic.Int64)
	return context.WithValue(ctx, contextKey{}, count), count
}

// Add adds keys to the count of ctx, if it has one.
func Add(ctx context.Context, keys int) {
	if count, counts := ctx.Value(contextKey{}).(*atomic.Int64); counts {
		count.Add(int64(keys))
	}
}
