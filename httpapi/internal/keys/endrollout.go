package keys

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// AbortRollout ends an unfinished rollout, and undoes its change.
func (h *Handlers) AbortRollout(w http.ResponseWriter, c *call.Call) error {
	return h.endRollout(w, c, true)
}

// AcceptRollout ends an unfinished rollout, and keeps its change.
func (h *Handlers) AcceptRollout(w http.ResponseWriter, c *call.Call) error {
	return h.endRollout(w, c, false)
}

func (h *Handlers) endRollout(w http.ResponseWriter, c *call.Call, abort bool) error {
	e := &ending{actor: h.Submitter.ActorOf(c), abort: abort}
	if err := e.readRequest(w, c); err != nil {
		return err
	}
	e.planUndo = func(state *fsm.State, r *rollouts.Live) ([]history.KeyChange, error) {
		if err := c.StartBuilding(); err != nil {
			return nil, err
		}
		defer c.Ticket.EndBuilding()
		return PlanAbort(state, e.prefix, r)
	}
	state, _, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	d, err := e.run(c.Context(), state)
	if err != nil {
		return err
	}
	return h.Answers.SendDecision(w, c, &d)
}

// ending is a request to end a rollout. One transaction records the end, and has the old values if it is
// an abort. It needs a token:
//
//   - A caller who has the lock of the prefix sends its token, and keeps the lock.
//   - Or, if the pipeline still holds its lock, the caller uses that token, as administrators may. So no
//     pipeline that waits for the lock can come between. After an abort, the lock is revoked.
//   - Otherwise the caller takes the lock for the transaction, which makes the pipeline's token stale.
//
// A pipeline writes only if the record is as it has seen it, so it can't overrule the transaction even before
// the revoke.
type ending struct {
	actor    *store.Actor
	abort    bool
	planUndo func(*fsm.State, *rollouts.Live) ([]history.KeyChange, error)

	prefix  string
	token   uint64 // of the rollout
	own     uint64 // the token of the caller, or 0
	caller  string // for people
	request fsm.Request
}

// run ends the rollout that a state has.
func (e *ending) run(ctx context.Context, state *fsm.State) (d fsm.Decision, err error) {
	r := rollouts.Read(state, e.prefix)
	lock := "" // that the pipeline holds
	if r != nil && r.Token == e.token && e.own == 0 {
		lock = rollouts.HeldLock(state, e.prefix, e.token)
	}
	// Only the log can answer a resend. With this condition, it changes nothing.
	txn := &fsm.Txn{Resource: e.prefix, Unchanged: []fsm.Unchanged{{Prefix: e.prefix, Since: neverUnchanged}}}
	if !isResend(state, e.request, e.prefix) {
		if err := cmp.Or(e.checkRights(state, lock), e.checkRollout(state, r)); err != nil {
			return d, err
		}
		if txn, err = e.plan(state, r); err != nil {
			return d, err
		}
	}
	if d, err = e.decide(context.WithoutCancel(ctx), txn, lock); err != nil { // a caller who hangs up must not leave it half done
		return d, problem.WithOutcome(err)
	}
	return d, nil
}

func (e *ending) readRequest(w http.ResponseWriter, c *call.Call) (err error) {
	var requestErr error
	e.prefix, err = c.Prefix()
	e.request, requestErr = c.StoreRequest()
	if err := cmp.Or(err, requestErr); err != nil {
		return err
	}
	var body wire.EndRollout
	if err := c.ReadJSON(w, call.MaxJSONBody, &body); err != nil {
		return err
	}
	if e.token = body.Token; e.token == 0 {
		return problem.Invalid("token", "is missing. Take that of the rollout from GET %s/%s", wire.RouteRollouts, e.prefix)
	}
	if e.own = body.CallerToken; e.own > fsm.MaxNumber {
		return problem.Invalid("callerToken", "is above %d", uint64(fsm.MaxNumber))
	}
	if len(body.Holder) > fsm.MaxHolderBytes {
		return problem.Invalid("holder", "is longer than %d bytes", fsm.MaxHolderBytes)
	}
	e.caller = cmp.Or(c.Who.Principal, body.Holder, call.AddressOf(c.Request).String())
	return fsm.Validate(&fsm.Command{Request: e.request, Op: &fsm.Txn{Resource: e.prefix, Unchanged: []fsm.Unchanged{{Prefix: e.prefix}}}})
}

// checkRights refuses before the first step if a later one would be refused. It names a grant that is enough.
func (e *ending) checkRights(state *fsm.State, lock string) error {
	resource, right := e.prefix, fsm.RightLock
	if lock != "" {
		resource, right = lock, fsm.RightAdmin
	}
	who := e.actor.Who
	mayLock := e.own != 0 || state.Allows(who, right, resource)
	acceptsStuck := !e.abort && lock == "" // that writes no key of the tree, and uses nobody else's token
	mayWrite := acceptsStuck || state.Allows(who, fsm.RightWrite, e.prefix)
	if mayWrite && mayLock && state.Allows(who, fsm.RightWrite, rollouts.RecordKey(e.prefix)) {
		return nil
	}
	detail := fmt.Sprintf("this needs the rights read,write,lock,admin,rollout on %q. Ask an administrator for them", resource)
	return &problem.Problem{Code: wire.CodeForbidden, Detail: detail, Facts: wire.Facts{Key: resource}}
}

// checkRollout refuses unless the request can end the rollout of record, which may be nil.
func (e *ending) checkRollout(state *fsm.State, record *rollouts.Live) error {
	refuse := func(code wire.Code, format string, args ...any) error {
		detail := fmt.Sprintf(format, args...)
		if others := rollouts.Overlapping(state, e.prefix); len(others) > 0 {
			detail += fmt.Sprintf(". The rollout of %q is %s", others[0].Prefix, others[0].Phase)
		}
		return &problem.Problem{Code: code, Detail: detail, Facts: wire.Facts{Resource: e.prefix}}
	}
	switch {
	case record == nil:
		return refuse(wire.CodeKeyNotFound, "%q has no rollout", e.prefix)
	case record.Token != e.token:
		return refuse(wire.CodeRevisionMismatch, "the latest rollout of %q has the token %d, not %d", e.prefix, record.Token, e.token)
	case !rollouts.IsUnfinished(record.Phase):
		return refuse(wire.CodeRevisionMismatch, "the rollout of %q is already %s", e.prefix, record.Phase)
	}
	return nil
}

// plan returns the transaction that ends a rollout, without its token.
func (e *ending) plan(state *fsm.State, r *rollouts.Live) (*fsm.Txn, error) {
	name := e.caller
	if author, person := state.AuthorOf(e.actor.Who.Principal, fsm.Need{Right: fsm.RightWrite, Key: e.prefix}); person != "" {
		name = view.PersonOf(person).As(author)
	}
	ended := r.Record
	if e.abort {
		ended.Abort(r.Ender(name), cmp.Or(e.request.Reason, records.NoAbortReason))
	} else {
		ended.Accept(r.Ender(name))
	}
	txn := r.Rewrite(state, e.prefix, &ended)
	if !e.abort || r.Previous == 0 { // a run that has only watched the keys knows no old values
		return txn, nil
	}
	changes, err := e.planUndo(state, r)
	if err != nil {
		return nil, err
	}
	e.actor.AuditRestored(changes)
	rollouts.AddUndo(state, txn, changes)
	e.request.Reason = history.RollbackReason(r.Previous, ended.Failure)
	if excess := len(e.request.Reason) - fsm.MaxReasonBytes; excess > 0 {
		return nil, problem.Invalid(wire.HeaderReason, "is %d bytes too long for an abort, which adds the revision to it", excess)
	}
	return txn, nil
}

// PlanAbort returns what undoes a rollout in one transaction. The writes that it has outlasted stay.
func PlanAbort(state *fsm.State, prefix string, r *rollouts.Live) ([]history.KeyChange, error) {
	if r.KnowsOwnKeys(state, prefix) {
		changes, err := r.PlanUndo(state, prefix, prefix)
		return changes, goneProblem(err, history.Tree, state, prefix)
	}
	undo, err := planRollback(state, prefix, &r.Previous)
	switch {
	case err != nil:
		return nil, err
	case len(undo.parts) > 1:
		return nil, undo.refuseSize(fmt.Sprintf("Use fencekv rollback with revision %d", undo.to))
	}
	return undo.changes, nil
}

// decide has the store decide on txn. lock is the one that the pipeline holds, or "".
func (e *ending) decide(ctx context.Context, txn *fsm.Txn, lock string) (d fsm.Decision, err error) {
	switch {
	case len(txn.Ops) == 0: // a resend
		d, err = e.commit(ctx, txn)
	case e.own != 0:
		if len(txn.Ops) == 1 { // the record is outside the prefix, so only a check lets a stale token be refused as stale
			txn.Ops = append(txn.Ops, &fsm.Check{Key: e.prefix + "@rollout", If: fsm.Condition{Absent: true}})
		}
		d, err = e.commit(ctx, txn, e.own)
	case lock != "":
		d, err = e.commit(ctx, txn, e.token)
	default:
		return e.commitUnderLock(ctx, txn, e.briefLock())
	}
	if err != nil || d.Outcome == fsm.OutcomeRefused || !e.abort || lock == "" {
		return d, err
	}
	revoked, err := e.actor.Step(ctx, &fsm.Revoke{Resource: lock, Token: e.token, HasToken: true}, e.request.Reason)
	if err != nil || revoked.Code != fsm.Revoked && revoked.Code != fsm.LockChanged {
		return d, &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true} // a resend finishes it
	}
	return d, nil
}

func (e *ending) briefLock() store.BriefLock {
	lock := store.BriefLock{Resource: e.prefix, Holder: "rollout accept", Reason: e.request.Reason}
	if e.abort {
		lock.Holder = rollouts.AbortHolder
	}
	return lock
}

func (e *ending) commitUnderLock(ctx context.Context, txn *fsm.Txn, lock store.BriefLock, tokens ...uint64) (fsm.Decision, error) {
	d, err := e.actor.WithLock(ctx, lock, func(ctx context.Context, token uint64) (fsm.Decision, error) {
		return e.commit(ctx, txn, append(tokens, token)...)
	})
	d.RequestID = e.request.ID // also if the lock was refused
	return d, err
}

// commit also takes the lock of each key that somebody has locked during the rollout without writing it. The
// pipeline's token is stale there.
func (e *ending) commit(ctx context.Context, txn *fsm.Txn, tokens ...uint64) (fsm.Decision, error) {
	txn.Tokens = tokens
	d, err := e.actor.Decide(ctx, fsm.NewDerivedCommand(e.request, txn, fmt.Sprint("end rollout ", e.token, " ", e.abort)))
	by := d.EnforcedBy
	wasKeyLocked := d.Code == fsm.StaleOwner && by != nil && by.Cause == fsm.CauseIssue && by.Resource == d.Key
	if err != nil || !wasKeyLocked || len(tokens) == fsm.MaxTxnTokens {
		return d, err
	}
	lock := e.briefLock()
	lock.Resource = d.Key
	return e.commitUnderLock(ctx, txn, lock, tokens...)
}
