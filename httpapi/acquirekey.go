package httpapi

import (
	"cmp"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// leasePut returns the write of the key that an acquire carries, or nil.
func leasePut(resource string, body *wire.Acquire) (*fsm.Put, error) {
	put := wire.TxnOp{
		Op: wire.OpPut, Key: body.Key, ContentType: body.ContentType, Value: wire.Value{Value: body.Value, ValueBase64: body.ValueBase64},
		IfRevision: body.IfRevision, IfExists: body.IfExists,
	}
	if put == (wire.TxnOp{Op: wire.OpPut}) {
		return nil, nil
	}
	if put.Key = cmp.Or(body.Key, resource); body.Key == "" && strings.HasSuffix(resource, "/") {
		return nil, invalid("key", "is missing. The lock of a prefix must say which key gets the value")
	}
	if body.Slots > 0 {
		put.Key = fsm.SlotResource(resource, 0) + body.Key
	}
	op, err := txnOp(&put, "")
	if err != nil {
		return nil, err
	}
	return op.(*fsm.Put), nil
}

// requireKey checks the right to write the key of an acquire, which the path doesn't name. Without
// that right, a caller must not learn what the schema says about its value.
func (a *access) requireKey(c *call, op *fsm.Acquire) error {
	if op.Put == nil {
		return nil
	}
	c.needs, c.permission = fsm.Needs(op), permission{}
	return a.require(c)
}

// explainRefusedValue replaces the refusal of an acquire that has waited, if the store would not write
// its key any more. That is a better reason than that somebody holds the lock.
func explainRefusedValue(state *fsm.State, acquire *fsm.Command, d *fsm.Decision) {
	if why := state.RefusesValue(acquire.Request, acquire.Op.(*fsm.Acquire)); why != nil && d.Code == fsm.LockHeld {
		why.Op, why.Resource, why.RequestID, why.ClockMs = d.Op, d.Resource, d.RequestID, d.ClockMs
		*d = *why
	}
}

// describeLease adds the lease with which the key of e ends, if there is one.
func describeLease(state *fsm.State, e *wire.Entry) *wire.Entry {
	if f := state.LeaseOfKey(e.Key); f != nil {
		e.Lock, e.RemainingMs = f.Resource, remainingMs(state, f.Lock.DeadlineMs)
	}
	return e
}

// remainingMs returns the time until a deadline. That may have passed while many leases end.
func remainingMs(state *fsm.State, deadlineMs int64) int64 { return max(0, deadlineMs-state.ClockMs()) }
