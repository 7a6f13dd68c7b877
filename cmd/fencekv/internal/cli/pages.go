package cli

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// Pages calls page until there are no more pages, or until it has read limit items. A limit of 0
// means all. page reads at most size items. It returns the start of the next page, and how many it
// has read.
func Pages(limit int, page func(size int) (next string, n int, err error)) error {
	if limit < 0 {
		return fmt.Errorf("--limit %d must not be negative", limit)
	}
	for got := 0; ; {
		size := wire.MaxPage
		if limit > 0 {
			size = min(size, limit-got)
		}
		next, n, err := page(size)
		if err != nil {
			return err
		}
		got += n
		if next == "" || limit > 0 && got >= limit {
			return nil
		}
	}
}

// ListPages is Pages for a list in order of names. page gets the options for one page, and reads it under a
// context with which a node refuses unless it belongs to the store of the page before.
func ListPages(ctx context.Context, c *Caller, limit int, stale bool, page func(context.Context, []client.ReadOption) (next string, n int, err error)) error {
	ctx, trace := calltrace.Start(ctx)
	after := ""
	return Pages(limit, func(size int) (_ string, n int, err error) {
		options := append(ReadOptions(stale), client.Limit(size))
		if after != "" {
			options = append(options, client.After(after))
		}
		err = c.Run(ctx, func(ctx context.Context) (err error) {
			after, n, err = page(ctx, options)
			return err
		})
		trace.Store = trace.Header.Get(wire.HeaderStore)
		return after, n, err
	})
}
