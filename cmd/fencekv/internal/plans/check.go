package plans

import (
	"context"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
)

// checkPlan returns an error if the store would refuse the changes for any other reason than the
// lock. It says where in the files the reasons are.
func checkPlan(ctx context.Context, c *cli.Caller, path string, p *Plan, f *Flags) error {
	t, changes := p.Have, p.Changes
	p.path = path
	if len(changes) == 0 {
		return nil
	}
	prunesForEmptyBase := f.Prune && p.source.HasEmptyBase() && p.Count(tree.Delete) > 0
	if deletesAll(t, changes) || prunesForEmptyBase {
		return fmt.Errorf("%s contains no keys, so this would delete all %d under %s\nList the keys to keep, or use fencekv delete --prefix", path, p.Count(tree.Delete), t.Prefix)
	}
	if err := CheckPlanSize(p, f); err != nil {
		return err
	}
	checked, done := c.Progress.ShowCount("checking the changes", len(changes))
	defer done()
	r := &review{plan: p, client: c.Client, options: []client.WriteOption{client.Reason(f.Reason)}, checked: checked.Store}
	if err := r.run(ctx, f.Holder); err != nil {
		return err
	}
	p.noteChosenKinds(r.kinds)
	return nil
}

// CheckPlanSize returns an error if the changes must fit into one transaction, and do not.
func CheckPlanSize(p *Plan, f *Flags) error {
	if f.InParts {
		return nil
	}
	changes, bytes := p.Changes, 0
	for _, c := range changes {
		bytes += p.sizeOf(c)
	}
	size, limit := fmt.Sprintf("%d changes", len(changes)), fsm.MaxTxnOps
	if len(changes) <= fsm.MaxTxnOps {
		size, limit = fmt.Sprintf("%d bytes of keys and values", bytes), fsm.MaxTxnBytes
		if bytes <= fsm.MaxTxnBytes {
			return nil
		}
	}
	return fmt.Errorf("%s are too much for one transaction, which can have %d\nAdd --in-parts, and start the readers when it has finished. Nothing was changed", size, limit)
}

// deletesAll reports whether changes delete every key. Usually that is a mistake: the file is
// empty, because the program that should have written it has failed.
func deletesAll(t *trees.Tree, changes []tree.Change) bool {
	kept := slices.ContainsFunc(changes, func(c tree.Change) bool { return c.Kind != tree.Delete })
	return !kept && len(changes) == len(t.Values)
}

// Ops returns the operations for some of the changes. They fail if a key has changed since it was read.
func (p *Plan) Ops(changes []tree.Change) []client.Op {
	t := p.Have
	ops := make([]client.Op, 0, len(changes))
	for _, change := range changes {
		key, condition := t.Prefix+change.Key, client.AtRevision(t.Revisions[change.Key])
		if change.Kind == tree.Delete {
			ops = append(ops, client.DeleteOp(key, condition))
		} else {
			ops = append(ops, client.PutOp(key, change.Want.Data, condition).WithContentType(change.Want.ContentType).WithKind(p.Want.Kinds[change.Key]))
		}
	}
	return ops
}

// Split divides the changes into parts of at most so many, with no more bytes than a transaction can
// have. Deletes stay last.
func (p *Plan) Split(most int) (parts [][]tree.Change) {
	start, bytes := 0, 0
	for i := 0; i < len(p.Changes); i++ {
		if bytes += p.sizeOf(p.Changes[i]); i-start == most || bytes > fsm.MaxTxnBytes {
			if p.byFolder {
				i = start + highestBorder(p.Changes[start:i+1])
			}
			parts = append(parts, p.Changes[start:i])
			start, bytes = i, p.sizeOf(p.Changes[i])
		}
	}
	return append(parts, p.Changes[start:])
}

// sizeOf returns the bytes that a change adds to a transaction.
func (p *Plan) sizeOf(c tree.Change) int {
	return len(p.Have.Prefix) + len(c.Key) + len(c.Want.ContentType) + len(c.Want.Data)
}
