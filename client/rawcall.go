package client

import (
	"encoding/json"
	"net/url"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// The methods for single routes state the scope and the wait of their calls. Callers of Do can't, so this
// file reads both from the request.

func (op *Call) readScope() string {
	if op.Path == wire.RouteTxn {
		var txn struct{ Resource string }
		_ = json.Unmarshal(op.Body, &txn) // the store refuses a body that is no JSON
		return txn.Resource
	}
	for _, route := range []string{
		wire.RouteKV + "/", wire.RouteAcquire, wire.RouteRelease, wire.RouteRevoke, wire.RouteRequire, wire.RouteTouch, wire.RoutePoints,
		wire.RouteRollback, wire.RouteAbort, wire.RouteAccept, wire.RouteErase, wire.RoutePolicies + "/",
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

// readWait returns nil unless op is an acquire that can wait in parts.
func (op *Call) readWait() restOfWait {
	if op.Wait == 0 || op.AtMostOnce || op.GetBody != nil || !strings.HasPrefix(op.Path, wire.RouteAcquire) {
		return nil
	}
	var fields map[string]json.RawMessage // unlike wire.Acquire, it keeps the fields of later releases
	if json.Unmarshal(op.Body, &fields) != nil {
		return nil
	}
	waitMs, err := strconv.ParseInt(string(fields["waitMs"]), 10, 64)
	if err != nil || waitMs <= 0 || waitMs > MaxWait.Milliseconds() {
		return nil
	}
	return func(waitedMs int64) any {
		fields["waitMs"] = strconv.AppendInt(nil, max(1, waitMs-waitedMs), 10)
		return fields
	}
}
