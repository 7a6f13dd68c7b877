package follow

import (
	"context"
	"errors"
	"maps"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// withLeased returns a tree that was read, plus the keys of the followed trees that expire and that it
// lacks. Only Follow knows whether such a key is gone or still has time to return, see client.KeepLeased.
func withLeased(read *client.Tree, followed ...*client.Tree) *client.Tree {
	t := read
	for _, other := range followed {
		for key, k := range other.Keys {
			if _, exists := t.Keys[key]; exists || !k.Leased {
				continue
			}
			if t == read {
				t = &client.Tree{Revision: read.Revision, StoreID: read.StoreID, Held: read.Held, Canary: read.Canary, Keys: maps.Clone(read.Keys)}
			}
			k.Missing = true
			t.Keys[key] = k
		}
	}
	return t
}

// resume returns the keys to start with, if the store lacks saved keys that expire. After a restore or in
// a new cluster, those may be about to return. Without --watch there is no second chance, so it waits
// until that is clear.
func (f *ConsumerFlags) resume(ctx context.Context, a *cli.App, c *cli.Caller, saved *client.Tree) (*client.Tree, error) {
	noted := false
	for t, err := range f.follow(ctx, a, c, saved) {
		if _, replaced := errors.AsType[*client.ReplacedError](err); replaced {
			continue
		}
		if err != nil || countMissing(t) == 0 {
			return t, err
		}
		if !noted {
			noteMissing(a, t)
		}
		if noted = true; f.Watch {
			return t, nil
		}
	}
	return nil, ctx.Err()
}

func noteMissing(a *cli.App, t *client.Tree) {
	if n := countMissing(t); n > 0 {
		cli.Notef(a, "fencekv: keys that expire get some seconds to return after an outage or a restore (%d missing)\n", n)
	}
}

func countMissing(t *client.Tree) (n int) {
	for _, k := range t.Keys {
		if k.Missing {
			n++
		}
	}
	return n
}
