package plans

import (
	"cmp"
	"context"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A hotfix can also go through apply: on-call edits a checkout, and applies it. Only its author tells that write from
// a merge. But on-call must be able to take back what the pipeline has applied.

// origin says how a write was made, as seen by whoever applies the plan.
type origin int

const (
	byHand            origin = iota // such as a put, a rollback or an abort
	byOther                         // somebody else has applied or imported it
	byPipeline                      // likewise, but that is their job
	byApplier                       // an earlier apply or import
	probablyByApplier               // or else that author's put, see findOrigin
)

// isDeployment reports whether the files are known to have had the value of the write.
func (w keyWrite) isDeployment() bool { return w.origin == byApplier || w.origin == byPipeline }

func (w keyWrite) isOwn() bool { return w.origin == byApplier }

func (w keyWrite) isForeign() bool { return w.origin == byHand || w.origin == byOther }

func (w keyWrite) isEditBy(editor author) bool {
	return (w.origin == byHand || w.origin == probablyByApplier) && w.author() == editor
}

// author is a person, whatever their role, or else a principal.
type author struct{ person, principal string }

func authorOf(principal string, person wire.Person) author {
	if person.ID != "" {
		return author{person: person.ID}
	}
	return author{principal: cmp.Or(principal, wire.Anonymous)}
}

func (w keyWrite) author() author { return authorOf(w.Author, w.Person) }

// consoleHolder holds the locks that the console takes for an edit.
const consoleHolder = "console"

// minPipelineChanges tells a pipeline from on-call, whose few tries can be most of the changes of a young prefix.
const minPipelineChanges = 5

// authors knows who deploys a prefix, from the newest page of its history.
type authors struct {
	applier  author
	pipeline author // the zero value in doubt

	isGuess  bool // the caller may only review, so applier is the pipeline
	isOnCall bool // the caller is a person, or may abort the rollouts of others

	deployments map[author]int
	bulk        map[uint64]bool // the tokens of the changes that look like a plan's
}

// findAuthors takes the caller for the applier, unless it may only review, or the node doesn't name it.
func (p *Plan) findAuthors(ctx context.Context, newest *client.Changes) *authors {
	a := countDeployments(newest.Changes)
	caller, err := p.client.Whoami(ctx)
	if err != nil || !has(caller, fsm.RightWrite, p.Have.Prefix) {
		a.applier, a.isGuess = a.pipeline, true
		return a
	}
	a.applier = authorOf(caller.Name, caller.Person)
	a.isOnCall = caller.AccessControl && (caller.Person.ID != "" || has(caller, fsm.RightAdmin, p.Have.Prefix))
	return a
}

func has(caller *wire.Caller, right fsm.Right, prefix string) bool {
	allows := func(g wire.Grant) bool {
		covers := g.Prefix == "" || fsm.Covers(g.Prefix, prefix)
		return covers && slices.Contains(g.Rights, right.String())
	}
	return !caller.AccessControl || slices.ContainsFunc(caller.Grants, allows)
}

// countDeployments gets the newest change first. Before the first mark, it counts each write under a lock.
func countDeployments(changes []wire.TreeChange) *authors {
	a := &authors{deployments: map[author]int{}, bulk: map[uint64]bool{}}
	var deployed []wire.TreeChange
	followsMark := false
	for _, change := range slices.Backward(changes) {
		if change.Rollback || change.Token == 0 || change.Holder == consoleHolder {
			continue
		}
		a.bulk[change.Token] = looksLikePlan(change)
		followsMark = followsMark || isMarked(change.RequestID)
		if a.isDeployed(change) || !followsMark {
			a.deployments[authorOf(change.Author, change.Person)]++
			deployed = append(deployed, change)
		}
	}
	slices.Reverse(deployed)
	usual, _ := usualAuthor(deployed)
	if pipeline := (author{principal: usual}); a.deployments[pipeline] >= min(len(deployed), minPipelineChanges) {
		a.pipeline = pipeline
	}
	return a
}

// isDeployed reports whether a change of the newest page is known to come from apply or import.
func (a *authors) isDeployed(change wire.TreeChange) bool {
	return !change.Rollback && (isMarked(change.RequestID) || a.bulk[change.Token])
}

// looksLikePlan reports whether a change has several keys or comes from import. delete --prefix has only deletes.
func looksLikePlan(change wire.TreeChange) bool {
	writes := slices.ContainsFunc(change.Keys, func(k wire.ChangedKey) bool { return k.Action != wire.ActionDelete })
	return writes && (len(change.Keys) > 1 || change.Parts > 0)
}

// findOrigin also recognizes an import, and an apply of 0.11.0 without a target, which have no mark. They hold the
// lock of a prefix, while put and delete take that of their key. ownToken is the last token of the key's lock.
func (a *authors) findOrigin(w keyWrite, k keyPast, prefix prefixPast, ownToken uint64) origin {
	followsMark := prefix.firstMark != 0 && w.Revision > prefix.firstMark
	isAnonymous := w.author() == author{principal: wire.Anonymous}
	isUndo := w.isSignedUndo() || history.HasRollbackReason(w.Reason) && w.why() == rollouts.UndoReason
	rollback, _ := history.ParseReason(w.Reason)
	switch {
	case isMarked(w.RequestID):
	case isUndo && w.Version == k.writes[len(k.writes)-1].Version: // the store has forgotten the undone write
	case w.Token == 0, w.Token == ownToken, w.Holder == consoleHolder, rollback != history.NoRollback:
		return byHand
	case a.bulk[w.Token]:
	case followsMark && (isAnonymous || w.author() != a.applier): // probably a put under fencekv lock
		return byHand
	case w.Token < ownToken && w.author() == a.applier: // the store keeps only the last token of a lock
		return probablyByApplier
	case w.Token < ownToken:
		return byHand
	}
	return a.rank(w.author(), k)
}

// rank returns the origin of what an author has deployed.
func (a *authors) rank(of author, k keyPast) origin {
	// An erase of passwords also removes the changes that would show who the pipeline is.
	isErased := k.isPassword && !k.isComplete
	switch {
	case of == a.applier:
		return byApplier
	case a.isGuess: // apply knows better, and checks again
		return byPipeline
	case a.isOnCall && a.deployments[of] > a.deployments[a.applier]:
		return byPipeline
	case of == a.pipeline && a.deployments[of] >= minPipelineChanges && !isErased:
		return byPipeline
	}
	return byOther
}
