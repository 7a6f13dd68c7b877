package cli

import (
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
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

// SameStore returns the header with which a read is refused unless it reaches the store that gave a.
func SameStore(a *client.Answer) http.Header {
	return http.Header{wire.HeaderStore: a.Header.Values(wire.HeaderStore)}
}
