package plans

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// A plan promises a tree: the one that it has read, with its changes. If a stuck rollout is aborted in between, the
// way to that tree also has those changes of the rollout that the plan keeps.

// TakenOverReason is the reason of the abort that makes way for a new change.
const TakenOverReason = "a new change has taken it over"

// AbortID returns the request ID for the abort that makes way for the plan. token is that of the aborted rollout.
func (p *Plan) AbortID(token uint64) string {
	if p.saved == nil {
		return client.NewRequestID() + history.UndoMark
	}
	return fmt.Sprintf("%s%d-%s%s", p.saved.abortID(), token, client.NewRequestID(), history.UndoMark)
}

// abortID begins the request IDs of AbortID. By them, a later run knows that the abort has not outdated the plan.
func (s *Saved) abortID() string { return "abort-" + s.id() }

// LacksOnlySpace reports whether the store would refuse the plan for a quota or its size, and for nothing else.
func (p *Plan) LacksOnlySpace() bool { return p.Refused != nil && p.lacksOnlySpace }

// CheckCurrent returns an *OutdatedError unless the tree is known to be as the plan has read it.
func (p *Plan) CheckCurrent(ctx context.Context) error { return p.checkCurrentExcept(ctx, "") }

// checkCurrentExcept is like CheckCurrent, but allows the change of one request.
func (p *Plan) checkCurrentExcept(ctx context.Context, requestID string) error {
	later, err := readLaterChanges(ctx, p.client, p.Have.Prefix, p.Have.Revision, func(id string) bool { return id == requestID })
	if err != nil || later.areAllOwn() {
		return err
	}
	return trees.Outdated(p.Have.Prefix, later.others, "The plan was not applied. Check these changes, and make it again.")
}

// PredictAbort returns what AfterAbort will return once the change of a revision is undone. It only serves to find
// refusals early. If the store can't tell, it returns p.
func (p *Plan) PredictAbort(ctx context.Context, revision uint64) (*Plan, error) {
	undone, err := p.client.Diff(ctx, p.Have.Prefix, revision-1, revision, client.Values())
	if client.CodeOf(err) == wire.CodeCompacted { // the abort needs the past of fewer keys, and refuses by itself
		return p, nil
	}
	if err != nil {
		return nil, cli.AsRefusal(err)
	}
	have := *p.Have
	have.Values, have.Kinds = maps.Clone(have.Values), maps.Clone(have.Kinds)
	for _, k := range undone.Keys {
		name := strings.TrimPrefix(k.Key, have.Prefix)
		_, exists := have.Values[name]
		if exists && have.Revisions[name] != revision || !exists && k.New != nil { // an abort leaves later changes alone
			continue
		}
		delete(have.Values, name)
		delete(have.Kinds, name)
		if k.Old == nil {
			continue
		}
		data, err := k.Old.Bytes()
		if err != nil {
			return nil, fmt.Errorf("read value of %s: %w", term.Printable(k.Key), err)
		}
		have.Add(name, tree.Value{Data: data, ContentType: k.Old.ContentType}, k.Old.Kind, false)
	}
	return p.startingFrom(&have), nil
}

// AfterAbort returns the plan that leads to the same tree as p, after the abort with the given request ID. Any
// other change is an *OutdatedError, because nobody has checked what the plan would do to it.
func (p *Plan) AfterAbort(ctx context.Context, abortID string) (*Plan, error) {
	have, err := trees.Read(ctx, p.client, p.Have.Prefix)
	if err != nil {
		return nil, err
	}
	return p.startingFrom(have), p.checkCurrentExcept(ctx, abortID)
}

// startingFrom returns the plan that leads from another tree to the one that p promises.
func (p *Plan) startingFrom(have *trees.Tree) *Plan {
	values, kinds := maps.Clone(p.Have.Values), maps.Clone(p.Have.Kinds)
	for _, c := range p.Changes {
		values[c.Key], kinds[c.Key] = c.Want, p.Want.Kinds[c.Key]
		if c.Kind == tree.Delete {
			delete(values, c.Key)
		}
	}
	next := *p
	next.Have, next.Want.Kinds, next.mask = have, kinds, nil
	next.done = progress{revision: have.Revision}
	next.Changes = kindPair{have.Kinds, kinds}.compareBy(have.Values, values, func(stored, promised document.Kind) bool {
		stored.Settled, promised.Settled = false, false
		return promised.Type != document.Unknown && stored.String() != promised.String()
	})
	return &next
}

// planAfterAbort is for a saved plan whose earlier run has aborted a rollout, and then written nothing.
func (s *Saved) planAfterAbort(ctx context.Context, c *client.Client, have *trees.Tree) (*Plan, error) {
	reviewed, err := trees.ReadAt(ctx, c, s.file.Prefix, s.file.Revision)
	if err != nil {
		return nil, err
	}
	p := &Plan{Have: reviewed, Want: s.want(), client: c, saved: s}
	for _, saved := range s.file.Changes {
		p.Changes = append(p.Changes, tree.Change{Key: saved.Key, Kind: saved.Kind, Want: saved.Want.value()})
	}
	return p.startingFrom(have), nil
}
