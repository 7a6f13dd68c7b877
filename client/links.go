package client

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// minLinkAge is how long a link stays in use although its node has no leader. Without it, each
// call would open a connection during an election.
const minLinkAge = time.Second

// linkCall is one try over a link. It has the memory for a compact answer, so that the try needs no allocation.
type linkCall struct {
	links.Call
	way    *ways.Way
	answer Answer
	spare  *sync.Pool // see Answer.recycle
}

func (c *Client) newLinkCall(w *ways.Way, conn *links.Conn, sent, deadline time.Time) *linkCall {
	call, ok := c.spareCalls.Get().(*linkCall)
	if !ok {
		call = &linkCall{spare: &c.spareCalls}
	}
	call.Reset(conn, sent, deadline)
	call.way, call.answer = w, Answer{Sent: sent, endpoint: w.Target, compact: call}
	return call
}

// sendOverLink sends op over the link of w, and waits for the beginning of the answer. It returns
// links.ErrUseHTTP if it has sent nothing, and op must be an HTTP request instead.
func (c *Client) sendOverLink(ctx context.Context, w *ways.Way, op *Call, token string, sent, deadline time.Time) (*linkCall, error) {
	endpoint := w.Target
	if c.cfg.PlainHTTP || !op.fitsLink() {
		return nil, links.ErrUseHTTP
	}
	for again := true; ; again = false {
		conn, err := w.Connect(ctx, token, op.traffic, c.contactDeadline(ctx, op, sent, deadline))
		if err == nil && op.Endpoint == "" {
			if err = c.nodes.CheckStore(endpoint, conn.Store); err != nil {
				conn.Retire()
			}
		}
		if err != nil {
			return nil, err
		}
		call := c.newLinkCall(w, conn, sent, deadline)
		if op.traffic.Follows() && op.Wait == 0 {
			call.LastDeadline = earlier(sent.Add(DefaultTimeout), op.deadline)
		}
		if compact := op.compactFor(conn.Store); compact != nil {
			err = call.SendCompact(ctx, compact)
		} else {
			var request *http.Request
			if request, err = c.request(ctx, op, endpoint.URL, ""); err == nil {
				inMemory := op.GetBody == nil || op.inParts()
				err = call.SendRequest(request, links.RequestOptions{Waits: op.Wait > 0, Unhurried: op.unhurried, InMemory: inMemory})
			}
		}
		if !again || !errors.Is(err, links.ErrRetired) {
			return call, err
		}
	}
}

// fitsLink reports whether a link can carry op.
func (op *Call) fitsLink() bool {
	return op.compact != nil || link.Carries(op.Path) && op.Method != http.MethodHead && op.Header.Get("Authorization") == ""
}

// newUpgrade returns the request for a link.
func (c *Client) newUpgrade(ctx context.Context, url, token string) (*http.Request, error) {
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {link.Protocol}}
	return c.request(ctx, &Call{Method: http.MethodGet, Path: wire.RouteLink, Header: header}, url, token)
}
