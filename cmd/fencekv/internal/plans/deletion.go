package plans

import (
	"context"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// PlanDeletion returns the plan that deletes all keys under prefix, also those that expire, or the reason
// why the store would refuse it. The plan has no values, because they may not fit into the memory.
func PlanDeletion(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, f *Flags) (*Plan, error) {
	ctx, hide := trees.ShowKeysRead(ctx, a, "listing "+prefix)
	defer hide()
	p := &Plan{Have: &trees.Tree{Prefix: prefix, Leased: tree.Tree{}, Revisions: map[string]uint64{}}, byFolder: true}
	for k, err := range c.All(ctx, prefix, client.Limit(wire.MaxPage)) {
		if err != nil {
			return nil, cli.AsRefusal(err)
		}
		key := strings.TrimPrefix(k.Key, prefix)
		p.Have.Revisions[key] = k.Revision
		if k.Leased {
			p.Have.Leased[key] = tree.Value{}
		}
		p.Changes = append(p.Changes, tree.Change{Key: key, Kind: tree.Delete})
	}
	if len(p.Changes) == 0 {
		return nil, &client.NoKeysError{Prefix: prefix}
	}
	for _, part := range p.Split(fsm.MaxTxnOps) {
		refusals, err := c.CheckTxn(ctx, prefix, p.Ops(part), client.Reason(f.Reason))
		if err != nil {
			return nil, cli.AsRefusal(err)
		}
		for _, refusal := range refusals {
			if !isConflict(refusal.Code) {
				return nil, cli.AsRefusal(&refusal)
			}
		}
	}
	return p, nil
}

// highestBorder returns the index of the last change that shares the fewest folders with the one before it.
// A tree with a schema must be deleted whole. It fits into one transaction, so a cut there is outside it.
func highestBorder(changes []tree.Change) (border int) {
	fewest := fsm.MaxKeyBytes
	for i := 1; i < len(changes); i++ {
		before, key, shared := changes[i-1].Key, changes[i].Key, 0
		for shared < min(len(before), len(key)) && before[shared] == key[shared] {
			shared++
		}
		if folders := strings.Count(key[:shared], "/"); folders <= fewest {
			border, fewest = i, folders
		}
	}
	return border
}

// isConflict reports whether a refusal says that somebody has changed a key since it was read.
func isConflict(code client.Code) bool {
	return code == wire.CodeRevisionMismatch || code == wire.CodeKeyNotFound
}
