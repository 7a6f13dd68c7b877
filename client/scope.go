package client

import (
	"encoding/json"
	"net/url"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// scope returns the key or resource under which the call can be sealed, or "" if it can't.
func (op *Call) scope() string {
	switch {
	case op.RequestID == "", op.compact != nil && op.compact.Op == link.Renew:
		return ""
	case op.compact != nil:
		return op.compact.Key
	case op.Path == wire.RouteTxn:
		var txn struct{ Resource string }
		_ = json.Unmarshal(op.Body, &txn) // the store refuses a body that is no JSON
		return txn.Resource
	}
	for _, route := range []string{
		wire.RouteKV + "/", wire.RouteAcquire, wire.RouteRelease, wire.RouteRevoke, wire.RouteRequire, wire.RouteTouch, wire.RoutePoints,
		wire.RouteRollback, wire.RouteErase, wire.RoutePolicies + "/",
	} {
		if escaped, found := strings.CutPrefix(op.Path, route); found {
			scope, _ := url.PathUnescape(escaped) // a call with a bad path is never sent
			if route == wire.RoutePoints {        // it ends with the name of the point
				return scope[:max(0, strings.LastIndexByte(scope, '/'))]
			}
			return scope
		}
	}
	return ""
}
