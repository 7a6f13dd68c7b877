package calltrace

import (
	"context"
	"sync/atomic"
)

type countKey struct{}

// CountKeys returns a context under which the client counts the keys that it lists. The count shows how far
// it is in reading a large prefix.
func CountKeys(ctx context.Context) (context.Context, *atomic.Int64) {
	count := new(atomic.Int64)
	return context.WithValue(ctx, countKey{}, count), count
}

// AddKeys adds keys to the count of ctx, if it has one.
func AddKeys(ctx context.Context, keys int) {
	if count, counts := ctx.Value(countKey{}).(*atomic.Int64); counts {
		count.Add(int64(keys))
	}
}
