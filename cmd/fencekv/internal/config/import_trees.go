package config

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The writes to a tree with a schema take turns, and each must leave the tree valid. So an import sends them as
// one transaction, without those that the store would refuse. Whatever is left goes one by one, which gives each
// value its own answer.

// underTreeSchemas returns the changes in trees that have a schema. It returns none if the store won't say.
func (r *importRun) underTreeSchemas(ctx context.Context, changes []tree.Change) []tree.Change {
	prefix, folders := r.plan.Have.Prefix, map[string]bool{}
	var probes []client.Op // the keys of a folder are in the same trees, and a delete needs no value
	for _, c := range changes {
		if folder := folderOf(c.Key); !folders[folder] {
			folders[folder], probes = true, append(probes, client.DeleteOp(prefix+c.Key, client.Condition{}))
		}
	}
	found, err := r.client.CheckPart(ctx, prefix, probes, wire.Trial{})
	if err != nil {
		return nil
	}
	trees := map[string]bool{}
	for _, folder := range found.Trees {
		trees[folder] = true
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c tree.Change) bool { return !isIn(prefix+c.Key, trees) })
}

// writeTogether writes as many of changes as the store takes in one transaction, and returns those.
func (r *importRun) writeTogether(ctx context.Context, changes []tree.Change) ([]tree.Change, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	err := r.commit(ctx, changes)
	if isRefusalOfValues(err) {
		if changes = r.withoutRefused(ctx, changes); len(changes) == 0 {
			return nil, nil
		}
		err = r.commit(ctx, changes)
	}
	if isRefusalOfValues(err) {
		return nil, nil
	}
	return changes, err
}

func (r *importRun) commit(ctx context.Context, changes []tree.Change) error {
	_, err := r.client.Txn(ctx, r.plan.Have.Prefix, r.plan.Ops(changes), r.options...)
	return err
}

// isRefusalOfValues reports whether err says that nothing was written, and that the import still has its lock.
func isRefusalOfValues(err error) bool {
	problem, refused := errors.AsType[*client.Problem](err)
	_, unknown := errors.AsType[*client.UnknownError](err)
	info, _ := wire.Lookup(client.CodeOf(err))
	return refused && !unknown && problem.Outcome != wire.Unknown && info.Exit != wire.ExitStaleOwner
}

// withoutRefused drops changes until the store would take the others together.
func (r *importRun) withoutRefused(ctx context.Context, changes []tree.Change) []tree.Change {
	prefix := r.plan.Have.Prefix
	for len(changes) > 0 {
		refusals, err := r.client.CheckTxn(ctx, prefix, r.plan.Ops(changes))
		if err != nil {
			return nil
		}
		if len(refusals) == 0 {
			break
		}
		keys, folders := map[string]bool{}, map[string]bool{}
		for _, refusal := range refusals {
			keys[refusal.Key], folders[folderOf(refusal.Key)] = true, true
		}
		// A refusal of a key that is not written, such as a required one, is about its folder.
		count := len(changes)
		for _, refused := range []map[string]bool{keys, folders} {
			if len(changes) == count {
				changes = slices.DeleteFunc(changes, func(c tree.Change) bool { return isIn(prefix+c.Key, refused) })
			}
		}
		if len(changes) == count {
			return nil
		}
	}
	return changes
}

// folderOf returns key up to its last slash.
func folderOf(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }

// isIn reports whether set has key or a folder above it.
func isIn(key string, set map[string]bool) bool {
	for i := range len(key) {
		if key[i] == '/' && set[key[:i+1]] {
			return true
		}
	}
	return set[key]
}
