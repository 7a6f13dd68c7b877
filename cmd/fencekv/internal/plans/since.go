package plans

import (
	"context"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// laterChanges are the changes of a tree after a plan has read it, the newest first.
type laterChanges struct {
	own, others []wire.TreeChange
	isComplete  bool
}

// readLaterChanges tells the plan's own changes from others by their request IDs.
func readLaterChanges(ctx context.Context, c *client.Client, prefix string, revision uint64, isOwn func(requestID string) bool) (laterChanges, error) {
	since, err := trees.ReadChanges(ctx, c, prefix, 0, client.AfterRevision(revision))
	if err != nil {
		return laterChanges{}, err
	}
	later := laterChanges{isComplete: since.Complete}
	for _, change := range since.Changes {
		if isOwn(change.RequestID) {
			later.own = append(later.own, change)
		} else {
			later.others = append(later.others, change)
		}
	}
	return later, nil
}

// areAllOwn reports whether it is certain that nobody else has changed the tree. A restore leaves no change in the
// history, and only makes it incomplete.
func (l laterChanges) areAllOwn() bool { return l.others == nil && l.isComplete }
