package keys

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// rollbackPlan has the transactions that return a tree to a revision.
type rollbackPlan struct {
	prefix  string
	to      uint64
	only    []uint64 // the changes to undo; nil for all after to
	changes []history.KeyChange
	parts   [][]history.KeyChange // at least one, which may be empty
	divided string                // a tree with a schema that is in several parts
	resumes bool                  // the tree's last change has the first parts

	// repeat refuses a plan that would take a rollback back, although its caller has named no revision. A dry run
	// still gets the plan, because it has the revision to name.
	repeat *problem.Problem
}

// planRollback has the rules of a rollback. Without a revision, it undoes the last change.
func planRollback(state *fsm.State, prefix string, revision *uint64) (_ *rollbackPlan, err error) {
	undo, changed := history.FindUndo(state, prefix)
	p := &rollbackPlan{prefix: prefix, to: undo.To}
	if revision != nil {
		p.to, err = *revision, checkRevisionIn("to", state, *revision)
	} else if !changed {
		err = p.refuse(wire.CodeKeyNotFound, "%q has no change to undo", prefix)
	}
	if err != nil {
		return nil, err
	}
	if p.changes, err = history.Rollback(state, prefix, p.to); err != nil {
		return nil, goneProblem(err, history.Tree, state, prefix)
	}
	p.resumes = len(p.changes) > 0 && undo.Last != nil && history.IsPartOf(undo.Last, p.id())
	if revision == nil {
		err = p.checkUndo(undo)
		if !p.resumes && p.takesBackRollback(undo) {
			p.repeat = p.refuseRepeat(undo)
		}
	} else if p.to != undo.To && !p.resumes {
		err = p.checkEmptying(state)
	}
	if err != nil {
		return nil, err
	}
	p.parts, p.divided = history.SplitRollback(state, p.changes)
	return p, nil
}

// planRevert has the rules of a rollback that undoes only the changes of some revisions.
func planRevert(state *fsm.State, prefix string, only []uint64) (_ *rollbackPlan, err error) {
	p := &rollbackPlan{prefix: prefix, to: slices.Min(only) - 1, only: only}
	p.changes, err = history.Revert(state, prefix, only)
	if _, unknown := errors.AsType[*history.NoChangeError](err); unknown {
		return nil, p.refuse(wire.CodeKeyNotFound, "under %q, %v. Nothing was changed. Use a revision that its history lists", prefix, err)
	}
	if later, rewritten := errors.AsType[*history.RewrittenError](err); rewritten {
		return nil, p.refuse(wire.CodeRevisionMismatch, "%v, and this would undo that too. Nothing was changed. "+
			"List revision %d too, or roll back the other keys one by one", err, later.Revision)
	}
	if err != nil {
		return nil, goneProblem(err, history.Tree, state, prefix)
	}
	undo, _ := history.FindUndo(state, prefix)
	p.resumes = len(p.changes) > 0 && undo.Last != nil && history.IsPartOf(undo.Last, p.id())
	p.parts, p.divided = history.SplitRollback(state, p.changes)
	return p, nil
}

// id returns the fsm.Request.PartOf of its parts.
func (p *rollbackPlan) id() uint64 {
	if p.only != nil {
		return history.RevertID(p.prefix, p.only)
	}
	return history.RollbackID(p.prefix, p.to)
}

// reason returns the reason to store. why may be empty.
func (p *rollbackPlan) reason(why string) string {
	if p.only != nil {
		return history.RevertReason(p.only, why)
	}
	return history.RollbackReason(p.to, why)
}

func (p *rollbackPlan) isInParts() bool { return len(p.parts) > 1 || p.resumes }

// checkUndo refuses a rollback without a revision if it may not do what its caller means. An interrupted one is
// resumed by sending it again, so one time too many must not bring the bad change back.
func (p *rollbackPlan) checkUndo(undo history.Undo) error {
	switch {
	case undo.IsOfRollbackInParts() && !p.resumes:
		return p.refuseRepeat(undo)
	case undo.Interleaved:
		return p.refuse(wire.CodeInvalidRequest, "the last change of %q has several parts, and other changes lie between them. Nothing was changed. "+
			"Roll back only the folder that it has changed, or name revision %d to undo them all", p.prefix, undo.To)
	}
	return nil
}

// takesBackRollback reports whether the last change is the rollback of a tree, or of one key.
func (p *rollbackPlan) takesBackRollback(undo history.Undo) bool {
	if undo.Last == nil {
		return false
	}
	isOfKey := len(p.changes) == 1 && history.IsKeyRollback(undo.Last.Reason, undo.Last.Version)
	return isOfKey || history.IsRollback(undo.Last)
}

func (p *rollbackPlan) refuseRepeat(undo history.Undo) *problem.Problem {
	return p.refuse(wire.CodeInvalidRequest, "the last change of %q is a rollback itself (%s). Nothing was changed. "+
		"Name the revision that you want", p.prefix, undo.Last.Reason)
}

// checkEmptying refuses a revision at which the tree had no keys. Any number that is too small is such a
// revision, so a lost digit would delete the whole tree. It accepts the one that undoes a stuck rollout, because
// the store itself suggests that.
func (p *rollbackPlan) checkEmptying(state *fsm.State) error {
	if !history.Empties(state, p.prefix, p.changes) || rollouts.IsUndo(state, p.prefix, p.to) {
		return nil
	}
	return p.refuse(wire.CodeInvalidRequest, "%q had no keys at revision %d, so this would delete them all. Nothing was changed. "+
		"Use a revision that its history lists, or fencekv delete --prefix", p.prefix, p.to)
}

// refuseSize refuses the plan because it is too large for one transaction.
func (p *rollbackPlan) refuseSize(advice string) error {
	ops, bytes := history.Ops(p.changes)
	refusal := p.refuse(wire.CodeLimitExceeded, "%d keys with %d bytes differ, but a transaction takes at most %d keys and %d bytes. %s",
		len(ops), bytes, fsm.MaxTxnOps, fsm.MaxTxnBytes, advice)
	refusal.Facts.Limit, refusal.Facts.Bound = "txn_bytes", fsm.MaxTxnBytes
	if len(ops) > fsm.MaxTxnOps {
		refusal.Facts.Limit, refusal.Facts.Bound = "txn_ops", fsm.MaxTxnOps
	}
	return refusal
}

func (p *rollbackPlan) refuse(code wire.Code, format string, args ...any) *problem.Problem {
	refusal := &problem.Problem{Code: code, Detail: fmt.Sprintf(format, args...), Facts: wire.Facts{Resource: p.prefix}}
	if code == wire.CodeInvalidRequest {
		refusal.Field = "to"
	}
	return refusal
}
