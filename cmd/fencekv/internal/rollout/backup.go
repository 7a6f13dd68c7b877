package rollout

import (
	"context"
	"maps"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// backup has the values before a change. They are read under the lock, so the undo doesn't depend on the store's
// history.
type backup struct {
	*setup
	before  *client.Tree
	kinds   tree.Kinds    // that the changes write
	secrets *masking.Mask // nil until mask is called
}

func readBackup(ctx context.Context, s *setup, plan *plans.Plan) (b *backup, err error) {
	b = &backup{setup: s, kinds: plan.Want.Kinds}
	if b.before, err = s.client.Tree(ctx, s.prefix); err != nil {
		return nil, err
	}
	maps.DeleteFunc(b.before.Keys, func(_ string, k client.TreeKey) bool { return !document.IsConfiguration(k.ContentType, k.Leased) })
	return b, nil
}

// backupOf returns the values that a plan has read. They are good for checks and masks, but not for an undo.
func backupOf(s *setup, plan *plans.Plan) *backup {
	before := &client.Tree{Keys: map[string]client.TreeKey{}, Revision: plan.Have.Revision}
	for name, v := range plan.Have.Values {
		before.Keys[s.prefix+name] = client.TreeKey{Value: v.Data, ContentType: v.ContentType, Kind: plan.Have.Kinds[name]}
	}
	return &backup{setup: s, before: before, kinds: plan.Want.Kinds}
}

// undoOps returns what takes the change of a revision back. It fails if one of its keys has changed again.
func (b *backup) undoOps(revision uint64) (ops []client.Op) {
	for _, c := range b.changes {
		key, unchanged := b.prefix+c.Key, client.AtRevision(revision)
		if c.Kind == tree.Delete {
			unchanged = client.Absent()
		}
		if _, existed := b.before.Keys[key]; existed {
			ops = append(ops, b.restoreOp(c.Key, unchanged))
		} else {
			ops = append(ops, client.DeleteOp(key, unchanged))
		}
	}
	return ops
}

// restoreOp writes the old value of a key again.
func (b *backup) restoreOp(name string, c client.Condition) client.Op {
	old := b.before.Keys[b.prefix+name]
	return client.PutOp(b.prefix+name, old.Value, c).WithContentType(old.ContentType).WithKind(trees.KindToRestore(old.Kind, b.kinds[name]))
}

// mask hides the secrets from before and after the change.
func (b *backup) mask(ctx context.Context) *masking.Mask {
	if b.secrets != nil {
		return b.secrets
	}
	written := &client.Tree{Keys: map[string]client.TreeKey{}}
	for _, c := range b.changes {
		written.Keys[b.prefix+c.Key] = client.TreeKey{Value: c.Want.Data}
	}
	values := masking.New(b.client.Client)
	values.Add(b.before)
	values.Add(written)
	b.secrets = values.Mask(context.WithoutCancel(ctx))
	return b.secrets
}
