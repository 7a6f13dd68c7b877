package client

import (
	"cmp"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// newCompact returns a call that has a compact form. It gets a path, headers and a body only if it
// is sent in another form.
func newCompact(compact *link.Call) Call {
	method, _ := compact.Op.Route()
	op := Call{Method: method, compact: compact}
	if compact.Op != link.Renew { // the store keeps no record of a renewal
		op.scope = compact.Key
	}
	return op
}

// compactFor returns the compact form in which op can go to a node of store, or nil if there is none.
func (op *Call) compactFor(store string) *link.Call {
	compact := op.compact
	if compact == nil || len(compact.Value) > link.MaxValue || nodes.DifferentStores(op.store, store) {
		return nil
	}
	if compact.RequestID = op.RequestID; op.RequestBase != nil {
		compact.HasBase, compact.Base = true, *op.RequestBase
	}
	return compact
}

// recycle lets a later call use the memory of a compact answer. Nobody may use a afterwards.
func (a *Answer) recycle() {
	if a != nil && a.compact != nil {
		a.compact.spare.Put(a.compact)
	}
}

// decodeResult fills body with what the JSON of a compact answer would say.
func decodeResult(a *Answer, body any) {
	call, r := a.compact.Request, &a.compact.Result
	receipt := wire.Receipt{
		Outcome: wire.Applied, RequestID: call.RequestID,
		Revision: r.Revision, ClockMs: r.ClockMs, At: wire.FormatTime(r.WallMs), Node: a.compact.Node.Name,
	}
	switch body := body.(type) {
	case *wire.Written:
		*body = wire.Written{
			Key: call.Key, Version: r.Version, Created: r.Created, Deleted: call.Op == link.Delete,
			Token: r.Token, MaxToken: r.MaxToken, Receipt: receipt,
		}
	case *wire.Granted:
		*body = wire.Granted{
			Resource: call.Key, Holder: r.Holder, Token: r.Token, LeaseID: r.LeaseID, TTLMs: r.TTLMs, RemainingMs: r.RemainingMs,
			Fence: r.Fence, MaxToken: r.MaxToken, Continuity: r.Continuity, Receipt: receipt,
		}
	}
}

// entryOfResult returns the compact answer to a Get.
func entryOfResult(a *Answer) *Entry {
	r := &a.compact.Result
	return &Entry{
		Key: a.compact.Request.Key, Value: r.Value, ContentType: cmp.Or(r.ContentType, wire.TypeBytes),
		Revision: r.ValueRevision, Version: r.Version, Token: r.Token, MaxToken: r.MaxToken,
		StoreRevision: r.Revision, Age: time.Duration(r.AgeMs) * time.Millisecond, Node: a.compact.Node.Name,
	}
}
