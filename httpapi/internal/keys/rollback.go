package keys

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Rollback returns a tree to an earlier revision.
func (h *Handlers) Rollback(w http.ResponseWriter, c *call.Call) error {
	r := &rollback{h: h, c: c}
	if err := r.readRequest(w); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	if err = r.serve(w, state, read); err != nil && !r.dryRun && r.isPartlyDone(state) {
		p := *problem.Of(err)
		p.Unknown, p.Detail = true, "a part of the tree is rolled back, and the same rollback does the rest. It has stopped at this: "+h.Answers.ProblemBody(&p).Detail
		w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Unknown]
		return &p
	}
	return err
}

// rollback is a request to roll back. This node works out the transactions from its state, and the log applies
// each only if the tree has not changed since the one before.
//
// Only the last transaction has the caller's request ID. So the request counts as applied once the whole tree is
// back, and until then a resend continues it at any node.
type rollback struct {
	h *Handlers
	c *call.Call

	prefix  string
	dryRun  bool
	body    wire.Rollback
	request fsm.Request

	since uint64 // the tree must not have changed after this revision
	begun bool   // this copy of the request has written a part
}

func (r *rollback) readRequest(w http.ResponseWriter) error {
	var prefixErr, flagErr, requestErr error
	r.prefix, prefixErr = r.c.Prefix()
	r.dryRun, flagErr = r.c.QueryFlag("dry-run")
	r.request, requestErr = r.c.StoreRequest()
	if err := cmp.Or(prefixErr, flagErr, requestErr); err != nil {
		return err
	}
	if err := r.c.ReadJSON(w, call.MaxJSONBody, &r.body); err != nil {
		return err
	}
	switch only := r.body.Only; {
	case only == nil:
	case r.body.To != nil:
		return problem.Invalid("only", "can't be combined with to")
	case len(only) == 0 || len(only) > history.MaxReverted || slices.Contains(only, 0):
		return problem.Invalid("only", "must have 1 to %d revisions, which begin at 1", history.MaxReverted)
	default:
		r.body.Only = slices.Compact(slices.Sorted(slices.Values(only)))
	}
	return nil
}

func (r *rollback) serve(w http.ResponseWriter, state *fsm.State, read wire.Read) error {
	r.since = state.Revision()
	if r.body.IfUnchangedSince != nil {
		r.since = *r.body.IfUnchangedSince
	}
	if r.since > state.Revision() {
		r.since = neverUnchanged // the store may reach that revision before it decides
	}
	if err := fsm.Validate(&fsm.Command{Request: r.request, Op: r.txn(nil)}); err != nil {
		return err
	}
	plan, err := r.plan(state)
	if r.c.WantsNow() && !r.dryRun {
		if refusal := r.h.Submitter.MarkUrgent(r.c, &r.request, r.prefix); refusal != nil {
			return refusal
		}
	}
	if !r.dryRun && isDecided(state, r.request, r.txn(nil)) {
		r.since = neverUnchanged
		return r.h.Submitter.Propose(w, r.c, fsm.NewDerivedCommand(r.request, r.txn(nil), r.intent()))
	}
	if err != nil {
		return err
	}
	r.h.Answers.Reads.AddRestored(r.c, plan.changes)
	r.request.Reason = plan.reason(r.request.Reason)
	if excess := len(r.request.Reason) - fsm.MaxReasonBytes; excess > 0 {
		return problem.Invalid(wire.HeaderReason, "is %d bytes too long for a rollback, which adds the revision to it", excess)
	}
	switch {
	case r.dryRun:
		return r.sendPlan(w, state, plan, read)
	case plan.repeat != nil && r.since > plan.to: // otherwise the caller's own condition fails
		return plan.repeat
	case plan.isInParts():
		return r.commitParts(w, state, plan)
	}
	return r.h.Submitter.Propose(w, r.c, fsm.NewDerivedCommand(r.request, r.txn(plan.changes), r.intent()))
}

func (r *rollback) plan(state *fsm.State) (plan *rollbackPlan, err error) {
	if err := r.c.StartBuilding(); err != nil {
		return nil, err
	}
	defer r.c.Ticket.EndBuilding()
	if r.body.Only != nil {
		plan, err = planRevert(state, r.prefix, r.body.Only)
	} else {
		plan, err = planRollback(state, r.prefix, r.body.To)
	}
	if err == nil && plan.isInParts() {
		r.request.PartOf = plan.id()
		r.since = history.SkipParts(state, r.prefix, r.since, r.request.PartOf)
	}
	return plan, err
}

func (r *rollback) txn(changes []history.KeyChange) *fsm.Txn {
	ops, _ := history.Ops(changes)
	return &fsm.Txn{
		Resource: r.prefix, Tokens: r.body.Tokens, Ops: ops, Rollback: true,
		Unchanged: []fsm.Unchanged{{Prefix: r.prefix, Since: r.since, IgnoreLeased: true}},
	}
}

// intent says what the caller has asked for.
func (r *rollback) intent() string {
	intent := "rollback"
	if r.body.To != nil {
		intent += fmt.Sprint(" to ", *r.body.To)
	}
	if r.body.Only != nil {
		intent += fmt.Sprint(" only ", r.body.Only)
	}
	if r.body.IfUnchangedSince != nil {
		intent += fmt.Sprint(" since ", *r.body.IfUnchangedSince)
	}
	return intent
}

// findRefusals returns the refusals of the first part that has any.
func (r *rollback) findRefusals(state *fsm.State, plan *rollbackPlan) ([]*problem.Problem, error) {
	if plan.repeat != nil {
		return []*problem.Problem{plan.repeat}, nil
	}
	trial := &fsm.Trial{ExtraBytes: max(len(r.request.ID), len(r.partID(state.Revision())))}
	for _, part := range plan.parts {
		if refusals, err := r.h.findRefusals(r.c, state, r.request, r.txn(part), trial); err != nil || len(refusals) > 0 {
			return refusals, err
		}
	}
	if plan.divided != "" { // its parts are valid alone, but their sum need not be
		for range r.h.Schemas.Refusals(r.c.Context(), state, r.txn(plan.changes)) {
			return nil, plan.refuseSize(fmt.Sprintf("The schema of %q would stop a rollback in parts", plan.divided))
		}
	}
	return nil, nil
}

func (r *rollback) sendPlan(w http.ResponseWriter, state *fsm.State, plan *rollbackPlan, read wire.Read) error {
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.NotApplied]
	refusals, err := r.findRefusals(state, plan)
	if err != nil {
		return err
	}
	list := call.JsonList{Call: r.c}
	outcomes := rollouts.NewOutcomes(state)
	for _, change := range plan.changes {
		diff := keyDiff(change, false)
		diff.FailedRollout = outcomes.FailureOf(change.Key, change.New)
		if err := list.Add(diff); err != nil {
			return err
		}
	}
	response := &wire.RollbackPlan{Keys: []wire.KeyDiff{}, DryRun: true, To: plan.to, Refusals: r.h.problemBodies(refusals), Resumes: plan.resumes, Read: read}
	if plan.isInParts() {
		response.Parts = len(plan.parts)
	}
	list.Send(w, response)
	return nil
}

// checkParts refuses before the first part if a later one would be refused.
func (r *rollback) checkParts(state *fsm.State, plan *rollbackPlan) error {
	for _, c := range plan.changes {
		if len(r.body.Tokens) == 0 && state.NeedsToken(c.Key) { // a dry run doesn't ask for one
			return &problem.Problem{Code: wire.CodeTokenRequired, Facts: wire.Facts{Resource: r.prefix, Key: c.Key}}
		}
	}
	refusals, err := r.findRefusals(state, plan)
	if len(refusals) > 0 {
		return refusals[0]
	}
	return cmp.Or(err, r.h.Access.RequireTreeReads(r.c, r.txn(plan.changes)))
}

// commitParts writes the parts one by one, and responds with the decision on the last.
func (r *rollback) commitParts(w http.ResponseWriter, state *fsm.State, plan *rollbackPlan) error {
	if err := r.checkParts(state, plan); err != nil {
		return err
	}
	var versions []uint64
	for rest, changed := plan.parts, history.LastChange(state, r.prefix); ; rest = rest[1:] {
		request, intent, isLast := r.request, r.intent(), len(rest) == 1
		if now, _ := r.h.States.Stale(); now.Record(r.prefix, request.ID) != nil { // it is sealed, or another copy was faster
			r.since, isLast = neverUnchanged, true
		}
		if !isLast {
			request.ID, intent = r.partID(changed), fmt.Sprint(intent, " part of ", len(rest[0]))
		}
		call.ExtendAnswerTime(w, call.AnswerTimeout)
		d, err := r.h.Submitter.Decide(r.c.Context(), r.c, fsm.NewDerivedCommand(request, r.txn(rest[0]), intent))
		if err != nil {
			return problem.WithOutcome(err)
		}
		if versions = append(versions, d.Versions...); isLast || d.Outcome == fsm.OutcomeRefused {
			d.RequestID, d.Versions = r.request.ID, versions
			if !isLast { // what became of the part says nothing about the request
				r.begun, d.Applied = r.begun || d.Applied != nil, nil
			}
			return r.h.Answers.SendDecision(w, r.c, &d)
		}
		r.begun, r.since, changed = true, d.Revision, d.Revision
	}
}

// partID returns the request ID of the part that follows a change of the tree. Two copies of the request that
// run at once get the same, so they don't take each other for a conflict.
func (r *rollback) partID(changed uint64) string { return fmt.Sprint(r.partIDPrefix(), changed) }

func (r *rollback) partIDPrefix() string {
	return fmt.Sprintf("part-%016x-", history.ChangeID(r.request.Author+" "+r.request.ID))
}

// isPartlyDone reports whether some copy of the request has written a part, and none had written the last.
func (r *rollback) isPartlyDone(state *fsm.State) bool {
	if record := state.Record(r.prefix, r.request.ID); r.begun || record != nil && record.Verdict == fsm.VerdictApplied {
		return r.begun
	}
	id, begun := r.partIDPrefix(), false
	for e := range state.Entries(r.prefix, "") {
		if e.Now.PartOf != 0 && e.Now.RequestID == r.request.ID {
			return false
		}
		begun = begun || strings.HasPrefix(e.Now.RequestID, id)
	}
	return begun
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

// isResend reports whether the store knows a request, or may have forgotten it.
func isResend(state *fsm.State, r fsm.Request, resource string) bool {
	return state.Record(resource, r.ID) != nil || state.MayHaveForgotten(resource, &r)
}
