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

// scopeSource says where the requests of a route have their scope.
type scopeSource int

const (
	inArgument scopeSource = iota // the path after the route
	inParent                      // the same without its last segment, which names a point
	inBody                        // the field resource
)

// scopedRoute is a route whose requests can be sealed.
type scopedRoute struct {
	path   string // up to its argument
	source scopeSource
}

func (op *Call) readScope() string {
	for _, route := range scopedRoutes {
		escaped, found := strings.CutPrefix(op.Path, route.path)
		if !found {
			continue
		}
		argument, _ := url.PathUnescape(escaped) // a call with a bad path is never sent
		switch {
		case route.source == inArgument:
			return argument
		case route.source == inParent:
			return argument[:max(0, strings.LastIndexByte(argument, '/'))]
		case route.source == inBody && escaped == "":
			var body struct{ Resource string }
			_ = json.Unmarshal(op.Body, &body) // the store refuses a body that is no JSON
			return body.Resource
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
