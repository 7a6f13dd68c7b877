package store

import (
	"cmp"
	"fmt"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// markOp is MarkUrgent for the keys that op writes, if c asks for that.
func (h *Submitter) markOp(c *call.Call, request *fsm.Request, op fsm.Op) error {
	if !c.WantsNow() {
		return nil
	}
	if acquire, ok := op.(*fsm.Acquire); ok {
		return h.checkUrgentLease(c, request, acquire)
	}
	var keys []string
	for key := range fsm.Writes(op) {
		keys = append(keys, key)
	}
	return h.MarkUrgent(c, request, keys...)
}

// checkUrgentLease is markOp for the key of a lease. The log keeps no mark with that, and it has no canary anyway. But
// if it replaces a lasting value, that is a delete, which would wait.
func (h *Submitter) checkUrgentLease(c *call.Call, request *fsm.Request, op *fsm.Acquire) error {
	if op.Put == nil {
		return problem.Invalid(wire.HeaderNow, "is only for an acquire that writes a key")
	}
	if err := h.MarkUrgent(c, request, op.Put.Key); err != nil {
		return err
	}
	state, err := h.node.Read(c.Context())
	if err != nil {
		return err
	}
	if e := state.Entry(op.Put.Key); e != nil && !e.Now.Deleted && !e.Now.Leased {
		return problem.Invalid(wire.HeaderNow, "can't replace a lasting value with one that expires. Delete the key urgently first")
	}
	return nil
}

// MarkUrgent makes consumers get the writes of a request at once, or returns why its caller may not ask for that.
// written has its keys, or a prefix with all of them.
func (h *Submitter) MarkUrgent(c *call.Call, request *fsm.Request, written ...string) error {
	if err := h.access.RequireRollout(c, written); err != nil {
		return err
	}
	if !h.hasLevel3() {
		return &problem.Problem{
			Code:   wire.CodeClusterConflict,
			Detail: fmt.Sprintf("%s needs cluster level %d: upgrade every node, then run fencekv upgrade finalize", wire.HeaderNow, fsm.Level3),
		}
	}
	if request.PartOf != 0 {
		request.PartOf = history.UrgentPartID(request.PartOf)
	} else {
		request.PartOf = history.UrgentID(cmp.Or(request.ID, randomid.New()))
	}
	c.IsUrgent = true
	return nil
}

// isReplayOfOrdinary reports whether d repeats the response to a first copy that was not urgent.
func (h *Submitter) isReplayOfOrdinary(op fsm.Op, d *fsm.Decision) bool {
	if d.Outcome != fsm.OutcomeReplayed {
		return false
	}
	state, _ := h.node.Stale()
	for key := range fsm.Writes(op) {
		if e := state.Entry(key); e != nil {
			if v, kept := e.At(d.Revision); kept && v.Revision == d.Revision {
				return !history.IsUrgent(v)
			}
		}
	}
	return false
}
