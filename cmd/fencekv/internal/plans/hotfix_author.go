package plans

import (
	"cmp"
	"context"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A hotfix can also go through the target: on-call edits a checkout, and applies it. That write is marked, so only
// its author tells it from a merge. It may as well be a colleague's commit that is now reverted, so a plan only warns.

// author is a person, whatever their role, or else a principal.
type author struct{ person, principal string }

func authorOf(principal string, person wire.Person) author {
	if person.ID != "" {
		return author{person: person.ID}
	}
	return author{principal: cmp.Or(principal, wire.Anonymous)}
}

// minPipelineChanges tells a pipeline from on-call, whose few tries can be most of the changes of a young prefix.
const minPipelineChanges = 5

// findPipeline returns the principal that usually applies the target, or in doubt nobody.
func findPipeline(newest *client.Changes) author {
	marked := slices.DeleteFunc(slices.Clone(newest.Changes), func(c wire.TreeChange) bool { return !isMarked(c.RequestID) })
	usual, _ := usualAuthor(marked)
	pipeline := author{principal: usual}
	own := 0
	for _, change := range marked {
		if authorOf(change.Author, change.Person) == pipeline {
			own++
		}
	}
	if own < min(len(marked), minPipelineChanges) {
		return author{}
	}
	return pipeline
}

// findApplier returns who will apply the plan. That is the caller, unless it may only review. Then it is probably the
// pipeline, whose reverts need no warning. That guess also serves if the node doesn't name the caller.
func (p *Plan) findApplier(ctx context.Context, pipeline author) author {
	if caller, err := p.client.Whoami(ctx); err == nil && mayWrite(caller, p.Have.Prefix) {
		return authorOf(caller.Name, caller.Person)
	}
	return pipeline
}

func mayWrite(caller *wire.Caller, prefix string) bool {
	allows := func(g wire.Grant) bool {
		covers := g.Prefix == "" || fsm.Covers(g.Prefix, prefix)
		return covers && slices.Contains(g.Rights, fsm.RightWrite.String())
	}
	return !caller.AccessControl || slices.ContainsFunc(caller.Grants, allows)
}

// beforeOtherAuthor returns the writes before last, down to the applier's own latest mark. hasOwn says that there is one.
func (k keyPast) beforeOtherAuthor(last *keyWrite) (earlier []keyWrite, hasOwn bool) {
	start := slices.IndexFunc(k.writes, func(w keyWrite) bool { return w.Version == last.Version })
	earlier = k.writes[start+1:]
	own := slices.IndexFunc(earlier, func(w keyWrite) bool { return w.isLastingMark() && !w.isByOther })
	if own < 0 {
		return earlier, false
	}
	return earlier[:own+1], true
}

// judgeMarked is judgeHotfix for a key whose last write is marked.
func judgeMarked(k keyPast, last *keyWrite, prefix prefixPast) (verdict, keyWrite) {
	if !last.isByOther {
		return noHotfix, keyWrite{}
	}
	earlier, hasOwn := k.beforeOtherAuthor(last)
	// An administrator often stores the first values, and to delete one of those is routine.
	wasAdded := !hasOwn && k.isComplete && last.Revision > prefix.firstChange
	isCut := !hasOwn && !k.isComplete
	switch {
	case slices.ContainsFunc(earlier, func(w keyWrite) bool { return w.isPlanned }), k.deletes && wasAdded:
		return revertsOtherAuthor, *last
	case k.isPassword && !k.deletes && len(earlier) > 0: // its values are not read, so the plan may return to one
		return changesPassword, *last
	case isCut && authorOf(last.Author, last.Person) != prefix.pipeline: // a pipeline fills the history of any busy key
		return lacksHistory, *last
	}
	return noHotfix, keyWrite{}
}
