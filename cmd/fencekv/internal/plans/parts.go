package plans

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// PartOf returns the option that makes the writes of the plan one change in the history. Its name follows from
// what the plan wants, and not from what is left to do. So a second run continues the change of the first.
func (p *Plan) PartOf(f *Flags) client.WriteOption {
	if p.saved != nil {
		return client.PartOf(p.saved.id())
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %t %t", p.Have.Prefix, f.Prune, p.source.RecordKinds)
	for _, key := range slices.Sorted(maps.Keys(p.source.Tree)) {
		v := p.source.Tree[key]
		fmt.Fprintf(sum, "%q %q %q %d %s", key, v.ContentType, p.source.Kinds[key], len(v.Data), v.Data)
	}
	return client.PartOf(fmt.Sprintf("%x", sum.Sum(nil)[:16]))
}

// parts returns the changes of each transaction, and a tree with a schema whose changes don't fit into one.
// Then the parts are plain ones, and each must leave the tree valid.
func (p *Plan) parts() (parts [][]tree.Change, tooLarge string) {
	if len(p.whole) == 0 {
		return p.Split(fsm.MaxTxnOps), ""
	}
	parts, tooLarge = history.Split(p.Changes, func(c tree.Change) (int, string) {
		key := p.Have.Prefix + c.Key
		for i := range len(key) {
			if key[i] == '/' && p.whole[key[:i+1]] {
				return p.sizeOf(c), key[:i+1]
			}
		}
		return p.sizeOf(c), ""
	})
	if tooLarge != "" {
		parts = p.Split(fsm.MaxTxnOps)
	}
	return parts, tooLarge
}

// outgrows reports whether a part would leave the tree under prefix too large for a schema.
func (p *Plan) outgrows(prefix string, parts [][]tree.Change) bool {
	keys, bytes := 0, 0
	count := func(sign int, key string, v tree.Value) {
		if strings.HasPrefix(p.Have.Prefix+key, prefix) {
			keys, bytes = keys+sign, bytes+sign*p.sizeOf(tree.Change{Key: key, Want: v})
		}
	}
	for key, v := range p.Have.Values {
		count(1, key, v)
	}
	for _, part := range parts {
		for _, c := range part {
			if c.Kind != tree.Add {
				count(-1, c.Key, c.Have)
			}
			if c.Kind != tree.Delete {
				count(1, c.Key, c.Want)
			}
		}
		if keys > fsm.MaxTxnOps || bytes > fsm.MaxTxnBytes {
			return true
		}
	}
	return false
}

// review is the dry run of all parts of a plan.
type review struct {
	plan    *Plan
	client  *client.Client
	options []client.WriteOption
	checked func(changes int64) // reports the progress

	// What the parts so far have shown.
	trial    *wire.Trial // nil if each part is checked alone
	found    treefile.Mistakes
	kinds    map[string]string
	trees    map[string]bool // with a schema
	divided  bool            // one of trees is in two parts
	exceeded bool            // a limit, which would refuse the later parts too
}

// run returns an error if the store would refuse a part. holder is that of the lock, unless the options have a token.
func (r *review) run(ctx context.Context, holder string) error {
	p := r.plan
	for {
		parts, tooLarge := p.parts()
		if tooLarge != "" && p.outgrows(tooLarge, parts) {
			return fmt.Errorf("%s has a schema, so it must fit into one transaction of %d keys and %d MiB after each part\nNothing was changed",
				tooLarge, fsm.MaxTxnOps, fsm.MaxTxnBytes>>20)
		}
		if err := r.checkParts(ctx, parts, holder); err != nil {
			return cli.AsRefusal(err)
		}
		if !r.divided || tooLarge != "" {
			break
		}
		p.whole = r.trees
	}
	if r.found != nil {
		return r.found
	}
	p.reviewed = r.trial == nil || len(r.trial.Quotas) == 0
	return nil
}

func (r *review) checkParts(ctx context.Context, parts [][]tree.Change, holder string) error {
	p := r.plan
	*r = review{plan: p, client: r.client, options: r.options, checked: r.checked, kinds: map[string]string{}, trees: map[string]bool{}}
	if len(parts) > 1 {
		id := client.NewRequestID()
		if p.saved != nil {
			id = p.saved.requestID(len(p.saved.file.Changes), fsm.MaxNumber)
		}
		r.trial = &wire.Trial{ExtraBytes: len(id) + min(len(holder), fsm.MaxHolderBytes)}
	}
	locator, checked := p.Want.Locator(p.path, p.Have.Prefix), 0
	for _, part := range parts {
		result, err := r.ask(ctx, p.Ops(part))
		if err != nil {
			return err
		}
		for _, prefix := range result.Trees {
			r.divided, r.trees[prefix] = r.divided || r.trees[prefix], true
		}
		if r.exceeded {
			result.Refusals = slices.DeleteFunc(result.Refusals, IsAboutSpace)
		}
		r.exceeded = r.exceeded || slices.ContainsFunc(result.Refusals, IsAboutSpace)
		// The write itself reports a refused token, with the right exit code.
		result.Refusals = slices.DeleteFunc(result.Refusals, func(refusal client.Problem) bool { return refusal.Token != 0 })
		r.found = append(r.found, locator.Locate(part, len(parts) > 1, result.Refusals)...)
		p.lacksOnlySpace = len(parts) == 1 && r.exceeded && len(slices.DeleteFunc(result.Refusals, IsAboutSpace)) == 0
		maps.Copy(r.kinds, result.Kinds)
		checked += len(part)
		r.checked(int64(checked))
	}
	return nil
}

// IsAboutSpace reports whether a refusal comes from a quota or a full store.
func IsAboutSpace(refusal client.Problem) bool {
	return refusal.Limit == fsm.LimitSize || refusal.Limit == fsm.LimitQuotaBytes || refusal.Limit == fsm.LimitQuotaKeys
}

// LacksSpace reports whether err is the refusal by a quota or a full store.
func LacksSpace(err error) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && IsAboutSpace(*refusal)
}

// ask makes the dry run of the next part.
func (r *review) ask(ctx context.Context, ops []client.Op) (*wire.Refusals, error) {
	prefix := r.plan.Have.Prefix
	if r.trial != nil {
		result, err := r.client.CheckPart(ctx, prefix, ops, *r.trial, r.options...)
		if r.trial = nil; err == nil {
			r.trial = result.Trial
		}
		return result, err
	}
	refusals, kinds, err := r.client.CheckKinds(ctx, prefix, ops, r.options...)
	return &wire.Refusals{Refusals: refusals, Kinds: kinds}, err
}

// ReviewLocked repeats the review of a change in parts under the lock, if the plan is new or a quota applies.
// Only now is it known how much space is left, and which holder the values will name.
func (p *Plan) ReviewLocked(ctx context.Context, a *cli.App, token uint64, f *Flags) error {
	if p.reviewed || len(p.Split(fsm.MaxTxnOps)) == 1 {
		return nil
	}
	checked, hide := a.Progress.ShowCount("checking the changes", len(p.Changes))
	defer hide()
	r := &review{plan: p, client: p.client, options: []client.WriteOption{client.Reason(f.Reason), client.Fence(token)}, checked: checked.Store}
	return r.run(ctx, "")
}
