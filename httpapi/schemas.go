package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// treeOrderer is a Node at which writes under tree schemas can take turns. A *cluster.Node is one.
type treeOrderer interface {
	OrderTreeWrites(await func(context.Context, *fsm.Command) (done func(), err error))
}

func (h *Handler) orderTreeWrites() {
	if node, ok := h.node.(treeOrderer); ok {
		node.OrderTreeWrites(func(ctx context.Context, c *fsm.Command) (func(), error) { return h.schemas.AwaitTurn(ctx, h.node, c) })
	}
}

// requireTreeReads refuses a tree schema unless the caller may read its trees. The schema is compared
// with them, so one attempt after the other would reveal their values.
func (a *access) requireTreeReads(c *call, op fsm.Op) error {
	for key, put := range fsm.Writes(op) {
		if _, isTree := fsm.TreePattern(key); isTree && put != nil && !a.node.Access().Allows(c.who, fsm.RightRead, key) {
			need := fsm.Need{Right: fsm.RightRead, Key: key}
			return &problem{code: wire.CodeForbidden, detail: forbiddenReason(need), facts: wire.Facts{Key: key}}
		}
	}
	return nil
}

// findWriteOnly says which of some keys have values that should be masked. The caller needs no right
// on their schemas.
func (h *Handler) findWriteOnly(w http.ResponseWriter, c *call) error {
	var body wire.WriteOnlyQuery
	if err := c.readJSON(w, maxTxnBody, &body); err != nil {
		return err
	}
	if len(body.Keys) == 0 || len(body.Keys) > fsm.MaxTxnOps {
		return invalid("keys", "must be 1 to %d keys", fsm.MaxTxnOps)
	}
	c.needs, c.permission = nil, permission{}
	for i, key := range body.Keys {
		if problem := fsm.KeyProblem(key); problem != "" {
			return invalid(fmt.Sprintf("keys[%d]", i), "%s", problem)
		}
		c.needs = append(c.needs, fsm.Need{Right: fsm.RightRead | fsm.RightWrite, Key: key})
	}
	if err := h.access.require(c); err != nil {
		return err
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	keys, err := h.schemas.WriteOnly(c.Context(), state, body.Keys)
	if err != nil {
		return err
	}
	w.Header()[wire.HeaderOutcome] = outcomes[wire.NotApplied]
	sendOK(w, &wire.WriteOnly{WriteOnly: keys, Read: read})
	return nil
}
