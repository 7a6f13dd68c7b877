package client

import (
	"context"
	"errors"
	"net/http"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Some proxies send a write to a second node, and pass on only that answer. The first copy may have taken
// effect, or may still be on its way. This file decides what such an answer says about both copies.

// passedProxy reports whether an answer with this header has come through a proxy. A node can't see
// every proxy, so the headers that only proxies add count too.
func passedProxy(header http.Header) bool {
	return len(header[wire.HeaderProxied])+len(header["Server"])+len(header["Via"]) > 0
}

// mayHideCopy reports whether a try that failed with err may have had a first copy that the answer knows
// nothing about. That is so behind a proxy, if the client's store was not asked.
func (op *Call) mayHideCopy(header http.Header, err error) bool {
	if !passedProxy(header) {
		return false
	}
	if CodeOf(err) == wire.CodeUnauthenticated { // a node needs the base to see that the credential has just ended
		return op.RequestBase == nil && op.scope != ""
	}
	return rulesOf(err).Has(wire.Undecided) || errors.Is(err, nodes.ErrOtherStore)
}

// hasApplied reports whether a refusal says that an earlier copy took effect.
func hasApplied(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Applied != nil
}

// isWorthSealing reports whether a seal would make a refusal hold for all copies of its request. A lock
// may become free, or a schema may change, before a late copy arrives.
func isWorthSealing(err error) bool {
	return CodeOf(err) != "" && !hasApplied(err) && !rulesOf(err).Has(wire.NoSeal|wire.Conclusive|wire.Recorded)
}

// sealRefused seals the refused request op, and reports whether no copy of it took effect. Call it only if
// the client has made the request ID. A caller may want to use its own ID again after a refusal.
func (c *Client) sealRefused(ctx context.Context, op *Call, scope string) bool {
	seal := newSeal(scope, op.RequestID, op.RequestBase)
	seal.store, seal.deadline, seal.stay = op.store, op.deadline, op.stay
	fate, _, err := doJSON[Fate](ctx, c, seal)
	if err != nil { // the store never forgets a request that waits or holds a lock
		return op.inParts() && CodeOf(err) == wire.CodeRequestExpired
	}
	return fate.State == wire.RequestSealed || fate.State == wire.RequestRefused
}
