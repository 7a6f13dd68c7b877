package keys

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
	"github.com/fencekv/fencekv/internal/state/rollouts"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// AbortRollout ends an unfinished rollout, and undoes its change.
func (h *Handlers) AbortRollout(w http.ResponseWriter, c *call.Call) error {
	return (&ending{h: h, c: c, abort: true}).serve(w)
}

// AcceptRollout ends an unfinished rollout, and keeps its change.
func (h *Handlers) AcceptRollout(w http.ResponseWriter, c *call.Call) error {
	return (&ending{h: h, c: c}).serve(w)
}

// ending is a request to end a rollout. One transaction records the end, and has the old values if it is
// an abort. It needs a token:
//
//   - If the pipeline still holds its lock, the caller uses that token, as administrators may. So no
//     pipeline that waits for the lock can come between. After an abort, the lock is revoked.
//   - Otherwise the caller takes the lock for the transaction, which makes the pipeline's token stale.
//
// A pipeline writes only if the record is as it has seen it, so it can't overrule the transaction even before
// the revoke.
type ending struct {
	h     *Handlers
	c     *call.Call
	abort bool

	prefix  string
	token   uint64 // of the rollout
	caller  string // for people
	request fsm.Request
}

func (e *ending) serve(w http.ResponseWriter) error {
	if err := e.readRequest(w); err != nil {
		return err
	}
	state, _, err := e.h.States.Read(w, e.c)
	if err != nil {
		return err
	}
	record, stored := rollouts.Read(state, e.prefix)
	lock := "" // that the pipeline holds
	if record != nil && record.Token == e.token {
		lock = record.HeldLock(state, e.prefix)
	}
	// Only the log can answer a resend. With this condition, it changes nothing.
	txn := &fsm.Txn{Resource: e.prefix, Unchanged: []fsm.Unchanged{{Prefix: e.prefix, Since: neverUnchanged}}}
	if !isResend(state, e.request, e.prefix) {
		if err := cmp.Or(e.checkRights(state, lock), e.checkRollout(state, record, lock)); err != nil {
			return err
		}
		if txn, err = e.plan(state, record, stored.Revision); err != nil {
			return err
		}
	}
	d, err := e.decide(txn, lock)
	if err != nil {
		return problem.WithOutcome(err)
	}
	return e.h.Answers.SendDecision(w, e.c, &d)
}

func (e *ending) readRequest(w http.ResponseWriter) (err error) {
	var requestErr error
	e.prefix, err = e.c.Prefix()
	e.request, requestErr = e.c.StoreRequest()
	if err := cmp.Or(err, requestErr); err != nil {
		return err
	}
	var body wire.EndRollout
	if err := e.c.ReadJSON(w, call.MaxJSONBody, &body); err != nil {
		return err
	}
	if e.token = body.Token; e.token == 0 {
		return problem.Invalid("token", "is missing. Take that of the rollout from GET %s/%s", wire.RouteRollouts, e.prefix)
	}
	if len(body.Holder) > fsm.MaxHolderBytes {
		return problem.Invalid("holder", "is longer than %d bytes", fsm.MaxHolderBytes)
	}
	e.caller = cmp.Or(e.c.Who.Principal, body.Holder, call.AddressOf(e.c.Request).String())
	return fsm.Validate(&fsm.Command{Request: e.request, Op: &fsm.Txn{Resource: e.prefix, Unchanged: []fsm.Unchanged{{Prefix: e.prefix}}}})
}

// checkRights refuses before the first step if a later one would be refused. It names a grant that is enough.
func (e *ending) checkRights(state *fsm.State, lock string) error {
	resource, right := e.prefix, fsm.RightLock
	if lock != "" {
		resource, right = lock, fsm.RightAdmin
	}
	who := e.c.Who
	if state.Allows(who, fsm.RightWrite, e.prefix) && state.Allows(who, right, resource) && state.Allows(who, fsm.RightWrite, rollouts.RecordKey(e.prefix)) {
		return nil
	}
	detail := fmt.Sprintf("this needs the rights read,write,lock,admin,rollout on %q. Ask an administrator for them", resource)
	if state.Level() < fsm.Level3 {
		detail = fmt.Sprintf("this needs the rights read,write,lock,admin on %q, and write on %q. Ask an administrator for them", resource, wire.RolloutPrefix+e.prefix)
	}
	return &problem.Problem{Code: wire.CodeForbidden, Detail: detail, Facts: wire.Facts{Key: resource}}
}

// checkRollout refuses unless the request can end the rollout of record, which may be nil.
func (e *ending) checkRollout(state *fsm.State, record *rollouts.Record, lock string) error {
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
	case !e.abort && lock != "" && !record.Yields:
		return refuse(wire.CodeRevisionMismatch, "the pipeline of %q runs a fencekv before 0.4.0, which would undo the change. Wait until it has ended", e.prefix)
	}
	return nil
}

// plan returns the transaction that ends a rollout, without its token.
func (e *ending) plan(state *fsm.State, record *rollouts.Record, recorded uint64) (*fsm.Txn, error) {
	unchanged := fsm.Unchanged{Prefix: e.prefix, Since: state.Revision(), IgnoreLeased: state.Level() >= fsm.Level3}
	txn := &fsm.Txn{Resource: e.prefix, Unchanged: []fsm.Unchanged{unchanged}}
	record.Phase, record.EndedBy = wire.PhaseDone, e.caller
	if author, person := state.AuthorOf(e.c.Who.Principal, fsm.Need{Right: fsm.RightWrite, Key: e.prefix}); person != "" {
		record.EndedBy = view.PersonOf(person).As(author)
	}
	if e.abort {
		record.Phase, record.Failure = wire.PhaseRolledBack, cmp.Or(e.request.Reason, "it was aborted")
	}
	if e.abort && record.Previous != 0 { // a run that has only watched the keys knows no old values
		if err := e.c.StartBuilding(); err != nil {
			return nil, err
		}
		undo, err := planAbort(state, e.prefix, record)
		if e.c.Ticket.EndBuilding(); err != nil {
			return nil, err
		}
		if len(undo.parts) > 1 {
			return nil, undo.refuseSize(fmt.Sprintf("Use fencekv rollback with revision %d", undo.to))
		}
		e.h.Answers.Reads.AddRestored(e.c, undo.changes)
		txn.Ops, _ = history.Ops(undo.changes)
		txn.Rollback, e.request.Reason = state.Level() >= fsm.Level3, history.RollbackReason(record.Previous, record.Failure)
		if excess := len(e.request.Reason) - fsm.MaxReasonBytes; excess > 0 {
			return nil, problem.Invalid(wire.HeaderReason, "is %d bytes too long for an abort, which adds the revision to it", excess)
		}
	}
	put := &fsm.Put{Key: rollouts.RecordKey(e.prefix), Value: record.Encode(), ContentType: wire.TypeJSON, If: fsm.Condition{Revision: recorded}}
	txn.Ops = append(txn.Ops, put)
	return txn, nil
}

// planAbort returns what undoes a rollout. One in stages outlasts later changes, which must stay.
func planAbort(state *fsm.State, prefix string, record *rollouts.Record) (*rollbackPlan, error) {
	if record.Stages == nil {
		return planRollback(state, prefix, &record.Previous)
	}
	changes, err := record.Undo(state, prefix, prefix)
	return &rollbackPlan{changes: changes}, goneProblem(err, history.Tree, state, prefix)
}

// endingTTLMs is the lease of the lock that is taken for the transaction.
const endingTTLMs = 15_000

// decide has the store decide on txn. lock is the one that the pipeline holds, or "".
func (e *ending) decide(txn *fsm.Txn, lock string) (fsm.Decision, error) {
	ctx := context.WithoutCancel(e.c.Context()) // a caller who hangs up must not leave a lock behind
	switch {
	case len(txn.Ops) == 0: // a resend
	case lock != "":
		txn.Tokens = []uint64{e.token}
	default:
		holder := map[bool]string{true: rollouts.AbortHolder, false: "rollout accept"}[e.abort]
		granted, err := e.step(ctx, &fsm.Acquire{Resource: e.prefix, Holder: holder, LeaseID: randomid.New(), TTLMs: endingTTLMs})
		if err != nil || granted.Code != fsm.Granted {
			granted.RequestID = e.request.ID
			return granted, err
		}
		txn.Tokens = []uint64{granted.Token}
		defer func() { _, _ = e.step(ctx, &fsm.Release{Resource: e.prefix, LeaseID: granted.LeaseID}) }() // or the lease expires
	}
	d, err := e.h.Submitter.Decide(ctx, e.c, fsm.NewDerivedCommand(e.request, txn, fmt.Sprint("end rollout ", e.token, " ", e.abort)))
	if err != nil || d.Outcome == fsm.OutcomeRefused || !e.abort || lock == "" {
		return d, err
	}
	revoked, err := e.step(ctx, &fsm.Revoke{Resource: lock, Token: e.token, HasToken: true})
	if err != nil || revoked.Code != fsm.Revoked && revoked.Code != fsm.LockChanged {
		return d, &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true} // a resend finishes it
	}
	return d, nil
}

// step has the store decide on an operation before or after the transaction.
func (e *ending) step(ctx context.Context, op fsm.Op) (fsm.Decision, error) {
	request := e.request
	request.ID, request.HasBase, request.Base = randomid.New(), false, 0
	return e.h.Submitter.Decide(ctx, e.c, fsm.NewCommand(request, op))
}
