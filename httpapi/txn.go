package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/schema"
)

// maxTxnRefusals limits the answer to a dry run.
const maxTxnRefusals = 100

// txn applies several operations, all or none. With ?dry-run it only says why it would refuse them.
func (h *Handler) txn(w http.ResponseWriter, c *call) error {
	dryRun, dryRunErr := c.queryFlag("dry-run")
	undo, undoErr := c.queryFlag("undo")
	if err := cmp.Or(dryRunErr, undoErr); err != nil {
		return err
	}
	if undo && !dryRun {
		return invalid("undo", "is only for a dry run")
	}
	var body wire.Txn
	if err := c.readJSON(w, maxTxnBody, &body); err != nil {
		return err
	}
	c.body = nil // it still counts, for the copies of its values
	if len(body.Ops) > fsm.MaxTxnOps {
		return invalid("ops", "must be 1 to %d operations", fsm.MaxTxnOps)
	}
	txn := &fsm.Txn{Resource: body.Resource, Tokens: body.Tokens}
	for _, u := range body.Unchanged {
		txn.Unchanged = append(txn.Unchanged, fsm.Unchanged(u))
	}
	for i := range body.Ops {
		op, err := txnOp(&body.Ops[i], fmt.Sprintf("ops[%d].", i))
		if err != nil {
			return err
		}
		txn.Ops = append(txn.Ops, op)
	}
	if err := h.access.requireOps(c, txn, dryRun); err != nil {
		return err
	}
	if dryRun {
		return h.checkTxn(w, c, txn, undo)
	}
	return h.submit(w, c, txn)
}

// checkTxn answers with every reason for which txn would be refused now. With undo, there must also be
// space to undo it.
func (h *Handler) checkTxn(w http.ResponseWriter, c *call, txn *fsm.Txn, undo bool) error {
	request, err := c.request()
	if err != nil {
		return err
	}
	if err := fsm.Validate(&fsm.Command{Request: request, Op: txn}); err != nil {
		return err
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	refusals, err := h.txnRefusals(w, c, state, request, txn)
	if err != nil {
		return err
	}
	if undo && len(refusals) == 0 {
		if refusal := state.RefusesUndo(request, txn); refusal != nil {
			refusals = append(refusals, *h.answers.problemBody(refusalProblem(refusal)))
		}
	}
	sendOK(w, &wire.Refusals{DryRun: true, Refusals: refusals, Read: read})
	return nil
}

// txnRefusals returns why state would refuse txn, for the response to a dry run. The token comes first.
func (h *Handler) txnRefusals(w http.ResponseWriter, c *call, state *fsm.State, request fsm.Request, txn *fsm.Txn) ([]wire.Problem, error) {
	w.Header()[wire.HeaderOutcome] = outcomes[wire.NotApplied]
	if err := cluster.CheckLevel(txn, state.Level()); err != nil {
		return nil, err
	}
	var ofValues, ofToken, others []*problem
	for refusal := range h.schemas.Refusals(c.Context(), state, txn) {
		if refusal.Reason == schema.Busy {
			return nil, refusal
		}
		if ofValues = append(ofValues, schemaProblem(refusal)); len(ofValues) == maxTxnRefusals {
			break
		}
	}
	for refusal := range state.Refusals(request, txn) {
		hideForeign(refusal, state, c.who)
		if refusal.Token != 0 {
			ofToken = append(ofToken, refusalProblem(refusal))
		} else if refusal.Code != fsm.SchemaChanged { // which only says that the loop above has ended early
			others = append(others, refusalProblem(refusal))
		}
		if len(others) == maxTxnRefusals {
			break
		}
	}
	all := slices.Concat(ofToken, ofValues, others)
	bodies := []wire.Problem{}
	for _, p := range all[:min(len(all), maxTxnRefusals)] {
		bodies = append(bodies, *h.answers.problemBody(p))
	}
	return bodies, nil
}

// txnOp reads one operation. Its problems name fields that begin with path.
func txnOp(o *wire.TxnOp, path string) (fsm.Op, error) {
	condition := fsm.Condition{}
	switch {
	case o.IfRevision != nil && o.IfExists != nil:
		return nil, invalid(path+"ifExists", "contradicts ifRevision. Send only one of them")
	case o.IfRevision != nil:
		condition = fsm.Condition{Revision: *o.IfRevision, Absent: *o.IfRevision == 0}
	case o.IfExists != nil:
		condition = fsm.Condition{Exists: *o.IfExists, Absent: !*o.IfExists}
	}
	if (o.Op == wire.OpDelete || o.Op == wire.OpCheck) && (o.Value != wire.Value{} || o.ContentType != "") {
		return nil, invalid(path+"value", "and contentType are only for put")
	}
	switch o.Op {
	case wire.OpPut:
		data, err := o.Bytes()
		if err != nil {
			return nil, invalid(path+"value", "%v", err)
		}
		if o.ContentType != "" && fsm.ContentTypeProblem(o.ContentType) != "" {
			return nil, invalid(path+"contentType", "must be visible ASCII of at most %d bytes", fsm.MaxContentTypeBytes)
		}
		return &fsm.Put{Key: o.Key, Value: data, ContentType: o.ContentType, If: condition}, nil
	case wire.OpDelete:
		return &fsm.Delete{Key: o.Key, If: condition}, nil
	case wire.OpCheck:
		return &fsm.Check{Key: o.Key, If: condition}, nil
	}
	return nil, invalid(path+"op", "must be put, delete or check")
}
