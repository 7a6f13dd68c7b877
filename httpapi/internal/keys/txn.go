package keys

import (
	"cmp"
	"crypto/subtle"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// maxTxnRefusals limits the answer to a dry run.
const maxTxnRefusals = 100

// Txn applies several operations, all or none. With ?dry-run it only says why it would refuse them.
func (h *Handlers) Txn(w http.ResponseWriter, c *call.Call) error {
	dryRun, dryRunErr := c.QueryFlag("dry-run")
	undo, undoErr := c.QueryFlag("undo")
	if err := cmp.Or(dryRunErr, undoErr); err != nil {
		return err
	}
	if undo && !dryRun {
		return problem.Invalid("undo", "is only for a dry run")
	}
	var body wire.Txn
	if err := c.ReadJSON(w, call.MaxTxnBody, &body); err != nil {
		return err
	}
	c.Data = nil // it still counts, for the copies of its values
	if len(body.Ops) > fsm.MaxTxnOps {
		return problem.Invalid("ops", "must be 1 to %d operations", fsm.MaxTxnOps)
	}
	txn := &fsm.Txn{Resource: body.Resource, Tokens: body.Tokens}
	for _, u := range body.Unchanged {
		txn.Unchanged = append(txn.Unchanged, fsm.Unchanged(u))
	}
	for i := range body.Ops {
		op, err := call.TxnOp(&body.Ops[i], fmt.Sprintf("ops[%d].", i))
		if err != nil {
			return err
		}
		txn.Ops = append(txn.Ops, op)
	}
	if err := h.Access.RequireOps(c, txn, dryRun); err != nil {
		return err
	}
	txn.Rollback = body.Rollback || rollouts.RecordsUndo(txn)
	trial, err := readTrial(body.Trial, dryRun)
	if err != nil {
		return err
	}
	if dryRun {
		return h.checkTxn(w, c, txn, trial, undo)
	}
	return h.Submitter.Submit(w, c, txn)
}

// checkTxn answers with every reason for which txn would be refused now. With undo, there must also be
// space to undo it. trial may be nil.
func (h *Handlers) checkTxn(w http.ResponseWriter, c *call.Call, txn *fsm.Txn, trial *fsm.Trial, undo bool) error {
	request, err := c.StoreRequest()
	if err != nil {
		return err
	}
	if err := fsm.Validate(&fsm.Command{Request: request, Op: txn}); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	asked := kindsOf(txn)
	refusals, err := h.txnRefusals(w, c, state, request, txn, trial)
	if err != nil {
		return err
	}
	kinds := kindsOf(txn)
	maps.DeleteFunc(kinds, func(key, kind string) bool { return kind == asked[key] })
	for key, kind := range h.Schemas.OlderKinds(c.Context(), state, txn) {
		if state.Allows(c.Who, fsm.RightRead, key) {
			kinds[key] = kind
		}
	}
	if undo && len(refusals) == 0 {
		if refusal := state.RefusesUndo(request, txn); refusal != nil {
			refusals = append(refusals, *h.Answers.ProblemBody(problem.OfRefusal(refusal, state.Sizes())))
		}
	}
	response := &wire.Refusals{DryRun: true, Refusals: refusals, Kinds: kinds, Read: read}
	if trial != nil {
		response.Trial, response.Trees = describeTrial(trial), treesOf(state, txn)
	}
	call.SendOK(w, response)
	return nil
}

// kindsOf returns the kinds of the puts of txn. Checking it against its schemas changes them.
func kindsOf(txn *fsm.Txn) map[string]string {
	kinds := map[string]string{}
	for key, put := range fsm.Writes(txn) {
		if put != nil && put.ValueKind != "" {
			kinds[key] = put.ValueKind
		}
	}
	return kinds
}

// txnRefusals returns why state would refuse txn, for the response to a dry run.
func (h *Handlers) txnRefusals(w http.ResponseWriter, c *call.Call, state *fsm.State, request fsm.Request, txn *fsm.Txn, trial *fsm.Trial) ([]wire.Problem, error) {
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.NotApplied]
	found, err := h.findRefusals(c, state, request, txn, trial)
	return h.problemBodies(found), err
}

// findRefusals returns why state would refuse txn. The token comes first.
func (h *Handlers) findRefusals(c *call.Call, state *fsm.State, request fsm.Request, txn *fsm.Txn, trial *fsm.Trial) ([]*problem.Problem, error) {
	if err := cluster.CheckLevel(txn, state.Level()); err != nil {
		return nil, err
	}
	h.Answers.Reads.AddSchemaCheck(c, txn)
	var ofValues, ofToken, others []*problem.Problem
	for refusal := range h.Schemas.Refusals(c.Context(), state, txn) {
		if refusal.Reason == schema.Busy {
			return nil, refusal
		}
		if ofValues = append(ofValues, problem.OfSchema(refusal)); len(ofValues) == maxTxnRefusals {
			break
		}
	}
	for refusal := range state.RefusalsOfPart(request, txn, trial) {
		view.HideForeign(refusal, state, c.Who)
		if refusal.Token != 0 {
			ofToken = append(ofToken, problem.OfRefusal(refusal, state.Sizes()))
		} else if refusal.Code != fsm.SchemaChanged { // which only says that the loop above has ended early
			others = append(others, problem.OfRefusal(refusal, state.Sizes()))
		}
		if len(others) == maxTxnRefusals {
			break
		}
	}
	return slices.Concat(ofToken, ofValues, others), nil
}

func (h *Handlers) problemBodies(all []*problem.Problem) []wire.Problem {
	bodies := []wire.Problem{}
	for _, p := range all[:min(len(all), maxTxnRefusals)] {
		bodies = append(bodies, *h.Answers.ProblemBody(p))
	}
	return bodies
}

// FindWriteOnly says which of some keys have values that should be masked. The caller needs no right
// on their schemas.
func (h *Handlers) FindWriteOnly(w http.ResponseWriter, c *call.Call) error {
	var body wire.WriteOnlyQuery
	if err := c.ReadJSON(w, call.MaxTxnBody, &body); err != nil {
		return err
	}
	if len(body.Keys) == 0 || len(body.Keys) > fsm.MaxTxnOps {
		return problem.Invalid("keys", "must be 1 to %d keys", fsm.MaxTxnOps)
	}
	c.Needs, c.Permission = nil, call.Permission{}
	for i, key := range body.Keys {
		if wrong := fsm.KeyProblem(key); wrong != "" {
			return problem.Invalid(fmt.Sprintf("keys[%d]", i), "%s", wrong)
		}
		c.Needs = append(c.Needs, fsm.Need{Right: fsm.RightRead | fsm.RightWrite, Key: key})
	}
	if body.ValueBase64 != nil {
		if len(body.Keys) > 1 {
			return problem.Invalid("valueBase64", "needs exactly one key")
		}
		// The audit log has no read for this, so it must not let a mere reader try out passwords.
		c.Needs = []fsm.Need{{Right: fsm.RightRead, Key: body.Keys[0]}, {Right: fsm.RightWrite, Key: body.Keys[0]}}
	}
	if err := h.Access.Require(c); err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	marks, err := h.Schemas.WriteOnly(c.Context(), state, body.Keys)
	if err != nil {
		return err
	}
	response := sortByMask(state, c.Who, body, marks)
	response.Read = read
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.NotApplied]
	if body.ValueBase64 != nil {
		response.Versions = findVersions(state, body.Keys[0], *body.ValueBase64)
	}
	call.SendOK(w, response)
	return nil
}

// findVersions returns the earlier versions of a key that have a value, among those that its history lists. A version
// also counts if the value brings back a password from inside it, as that of a URL.
func findVersions(state *fsm.State, key string, value []byte) (versions []uint64) {
	e := state.Entry(key)
	if e == nil {
		return nil
	}
	added := map[string]bool{}
	for _, password := range redact.FindInnerPasswords(value) {
		added[password] = true
	}
	for _, password := range redact.FindInnerPasswords(e.Now.Data) {
		delete(added, password)
	}
	returns := func(old []byte) bool {
		return len(added) > 0 && slices.ContainsFunc(redact.FindInnerPasswords(old), func(password string) bool { return added[password] })
	}
	for v := range state.Values(e) {
		if e.Now.Version-v.Version > wire.MaxPage {
			break
		}
		if v != e.Now && !v.Deleted && (subtle.ConstantTimeCompare(v.Data, value) == 1 || returns(v.Data)) {
			versions = append(versions, v.Version)
		}
	}
	return versions
}
