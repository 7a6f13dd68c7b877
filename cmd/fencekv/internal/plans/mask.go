package plans

import (
	"context"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// mask has the keys of those changes whose values must not be shown, because a schema marks them as
// writeOnly.
type mask map[string]bool

// readMask asks the store which changes to mask. One is masked if its key is writeOnly under any of the
// prefixes.
func readMask(ctx context.Context, c *client.Client, changes []tree.Change, prefixes ...string) (mask, error) {
	m := mask{}
	for _, prefix := range prefixes {
		keys := make([]string, len(changes))
		for i, change := range changes {
			keys[i] = prefix + change.Key
		}
		writeOnly, err := c.WriteOnly(ctx, keys)
		if err != nil {
			return nil, cli.AsRefusal(err)
		}
		for key := range writeOnly {
			m[key[len(prefix):]] = true
		}
	}
	return m, nil
}

// hide returns c as a diff shows it. Not even the length of a masked value remains.
func (m mask) hide(c tree.Change) tree.Change {
	if m[c.Key] {
		c.Have.Data, c.Want.Data = []byte("(old value hidden: writeOnly)"), []byte("(new value hidden: writeOnly)")
	}
	return c
}
