package trees

import (
	"context"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/fsm"
)

// Guard makes the condition that a tree has not changed, in the best form that the cluster knows.
type Guard struct {
	prefix string
	// IgnoresLeased is false below level 3, where keys that expire count as changes.
	IgnoresLeased bool
}

// NewGuard asks a node for the level of the cluster.
func NewGuard(ctx context.Context, c *client.Client, prefix string) (Guard, error) {
	status, err := c.Status(ctx)
	if err != nil {
		return Guard{}, cli.AsRefusal(err)
	}
	return Guard{prefix, status.Level >= uint64(fsm.Level3)}, nil
}

// Since returns the condition that the tree has not changed after a revision.
func (g Guard) Since(revision uint64) client.WriteOption {
	if g.IgnoresLeased {
		return client.IfConfigUnchanged(g.prefix, revision)
	}
	return client.IfUnchanged(g.prefix, revision)
}
