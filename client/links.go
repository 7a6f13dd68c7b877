package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

var (
	errUseHTTP = errors.New("the call can't use a link")
	errRetired = errors.New("the connection accepts no more calls")
)

// sendOverLink sends op over the link of w, and waits for the beginning of the answer. It returns
// errUseHTTP if it has sent nothing, and op must be an HTTP request instead.
func (c *Client) sendOverLink(ctx context.Context, w *way, op *Call, token string, sent, deadline time.Time) (*linkCall, error) {
	endpoint := w.target
	if c.cfg.PlainHTTP || !op.fitsLink() {
		return nil, errUseHTTP
	}
	for again := true; ; again = false {
		conn, err := w.connect(ctx, token, op.traffic, c.contactDeadline(ctx, op, sent, deadline))
		if err == nil && op.Endpoint == "" {
			if err = c.nodes.CheckStore(endpoint, conn.store); err != nil {
				conn.retire()
			}
		}
		if err != nil {
			return nil, err
		}
		if op.Path == wire.RouteConfig && conn.lacksConfig.Load() {
			return nil, errUseHTTP
		}
		call := conn.spare.Get().(*linkCall)
		*call = linkCall{conn: conn, done: call.done, deadline: deadline, answer: Answer{Sent: sent, endpoint: endpoint}}
		if op.traffic.Follows() && op.Wait == 0 {
			call.lastDeadline = earlier(sent.Add(DefaultTimeout), op.deadline)
		}
		if err = call.sendCompact(ctx, op); errors.Is(err, errNotCompact) {
			var request *http.Request
			if request, err = c.request(ctx, op, endpoint.URL, ""); err == nil {
				err = call.sendRequest(request, op)
			}
		}
		if !again || !errors.Is(err, errRetired) {
			return call, err
		}
	}
}

// fitsLink reports whether a link can carry op.
func (op *Call) fitsLink() bool {
	return op.compact != nil || link.Carries(op.Path) && op.Method != http.MethodHead && op.Header.Get("Authorization") == ""
}
