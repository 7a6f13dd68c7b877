package keys

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/history"
	"github.com/fencekv/fencekv/internal/rollouts"
)

// Rollback returns a tree to an earlier revision. This node works out the transaction from its state,
// and the log applies it only if the tree has not changed since.
func (h *Handlers) Rollback(w http.ResponseWriter, c *call.Call) error {
	prefix, prefixErr := c.Prefix()
	dryRun, flagErr := c.QueryFlag("dry-run")
	request, requestErr := c.StoreRequest()
	if err := cmp.Or(prefixErr, flagErr, requestErr); err != nil {
		return err
	}
	var body wire.Rollback
	if err := c.ReadJSON(w, call.MaxJSONBody, &body); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	since, intent := state.Revision(), "rollback"
	if body.To != nil {
		intent += fmt.Sprint(" to ", *body.To)
	}
	if body.IfUnchangedSince != nil {
		since = *body.IfUnchangedSince
		intent += fmt.Sprint(" since ", since)
	}
	if since > state.Revision() {
		since = neverUnchanged // the store may reach that revision before it decides
	}
	unchanged := fsm.Unchanged{Prefix: prefix, Since: since, IgnoreLeased: state.Level() >= fsm.Level3}
	txn := &fsm.Txn{Resource: prefix, Tokens: body.Tokens, Unchanged: []fsm.Unchanged{unchanged}}
	if err := fsm.Validate(&fsm.Command{Request: request, Op: txn}); err != nil {
		return err
	}
	if !dryRun && isDecided(state, request, txn) {
		txn.Unchanged[0].Since = neverUnchanged
		return h.Submitter.Propose(w, c, fsm.NewDerivedCommand(request, txn, intent))
	}
	if err := c.StartBuilding(); err != nil {
		return err
	}
	to, changes, err := planRollback(state, txn, body.To)
	c.Ticket.EndBuilding()
	if err != nil {
		return err
	}
	txn.Rollback = state.Level() >= fsm.Level3
	request.Reason = history.RollbackReason(to, request.Reason)
	if excess := len(request.Reason) - fsm.MaxReasonBytes; excess > 0 {
		return problem.Invalid(wire.HeaderReason, "is %d bytes too long for a rollback, which adds the revision to it", excess)
	}
	if !dryRun {
		return h.Submitter.Propose(w, c, fsm.NewDerivedCommand(request, txn, intent))
	}
	refusals, err := h.txnRefusals(w, c, state, request, txn)
	if err != nil {
		return err
	}
	list := call.JsonList{Call: c}
	for _, change := range changes {
		if err := list.Add(keyDiff(change, false)); err != nil {
			return err
		}
	}
	list.Send(w, &wire.RollbackPlan{Keys: []wire.KeyDiff{}, DryRun: true, To: to, Refusals: refusals, Read: read})
	return nil
}

// neverUnchanged is a revision that the store never reaches, so a condition with it always fails.
const neverUnchanged = fsm.MaxNumber

// isDecided reports whether the response does not depend on the operations of txn: the request is a resend
// or may be one, a token is refused, or the tree has changed. Only the log may say so, and the old values
// need not be there any more.
func isDecided(state *fsm.State, r fsm.Request, txn *fsm.Txn) bool {
	if isResend(state, r, txn.Resource) {
		return true
	}
	for range state.Refusals(r, txn) {
		return true
	}
	return false
}

// planRollback adds the operations to txn that return its resource to a revision. If there is none, they
// undo the last change.
func planRollback(state *fsm.State, txn *fsm.Txn, revision *uint64) (to uint64, changes []history.KeyChange, err error) {
	prefix := txn.Resource
	if revision != nil {
		to, err = *revision, checkRevisionIn("to", state, *revision)
	} else if last := history.LastChange(state, prefix); last > 0 {
		to = last - 1
	} else {
		err = &problem.Problem{Code: wire.CodeKeyNotFound, Detail: fmt.Sprintf("%q has no change to undo", prefix), Facts: wire.Facts{Resource: prefix}}
	}
	if err != nil {
		return 0, nil, err
	}
	if changes, err = history.Rollback(state, prefix, to); err != nil {
		return 0, nil, goneProblem(err, state, prefix)
	}
	if err := checkEmptying(state, prefix, to, changes); err != nil {
		return 0, nil, err
	}
	ops, bytes := history.Ops(changes)
	facts := wire.Facts{Resource: prefix}
	switch {
	case len(ops) > fsm.MaxTxnOps:
		facts.Limit, facts.Bound = "txn_ops", fsm.MaxTxnOps
	case bytes > fsm.MaxTxnBytes:
		facts.Limit, facts.Bound = "txn_bytes", fsm.MaxTxnBytes
	default:
		txn.Ops = ops
		return to, changes, nil
	}
	return 0, nil, &problem.Problem{Code: wire.CodeLimitExceeded, Facts: facts, Detail: fmt.Sprintf(
		"%d keys with %d bytes differ, but a transaction takes at most %d keys and %d bytes. Roll back one folder at a time",
		len(ops), bytes, fsm.MaxTxnOps, fsm.MaxTxnBytes)}
}

// checkEmptying refuses a revision at which the tree had no keys. Any number that is too small is such a
// revision, so a lost digit would delete the whole tree. It accepts the two revisions that the store itself
// suggests: the one that undoes the last change, and the one that undoes a stuck rollout.
func checkEmptying(state *fsm.State, prefix string, to uint64, changes []history.KeyChange) error {
	if !history.Empties(state, prefix, changes) || to+1 == history.LastChange(state, prefix) || rollouts.IsUndo(state, prefix, to) {
		return nil
	}
	return &problem.Problem{Code: wire.CodeInvalidRequest, Field: "to", Facts: wire.Facts{Resource: prefix}, Detail: fmt.Sprintf(
		"%q had no keys at revision %d, so this would delete them all. Nothing was changed. "+
			"Use a revision that its history lists, or fencekv delete --prefix", prefix, to)}
}

// isResend reports whether the store knows a request, or may have forgotten it.
func isResend(state *fsm.State, r fsm.Request, resource string) bool {
	return state.Record(resource, r.ID) != nil || r.HasBase && r.Base < state.Horizon()
}
