package client

import (
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/calltrace"
)

func (op *Call) needsCensus(ctx context.Context) bool {
	if op.Endpoint != "" || op.Path == wire.RouteStatus || op.Path == wire.RouteLogin { // a census needs those
		return false
	}
	acquires := op.compact != nil && op.compact.Op == link.Acquire || strings.HasPrefix(op.Path, wire.RouteAcquire)
	return calltrace.WantsCensus(ctx) || acquires && !op.traffic.Follows() // a report belongs to the store that is followed
}

// chooseCluster moves the client to the cluster that most of its endpoints belong to, before op takes a lock.
func (c *Client) chooseCluster(ctx context.Context, op *Call) error {
	last, needed := c.nodes.NeedsCensus()
	if !needed {
		return nil
	}
	if _, err := c.newRequestBase(ctx, op); err != nil { // waits for a node, and resolves its name
		return err
	}
	end, _ := ctx.Deadline()
	voters := nodes.Voters{Ask: c.askStore, Moved: c.forgetRevision}
	if err := c.nodes.TakeCensus(ctx, last, earlier(op.deadline, end), voters); err != nil {
		return op.finalError(c.nextEndpoint().URL, &fault.Error{Err: err}, true, op.resent)
	}
	return nil
}

// askStore sends no secret, because everybody gets the status. A node that refuses even that can grant
// no lock, and has no vote.
func (c *Client) askStore(ctx context.Context, t nodes.Target) nodes.Vote {
	if conn := c.ways.At(t).Shared.CurrentLink(c.AuthToken()); conn != nil && conn.Store != "" { // that saves a handshake
		return nodes.Vote{Store: conn.Store, Node: conn.NodeName()}
	}
	response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteStatus}, t, "")
	if err != nil {
		return nodes.Vote{}
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 1<<20) // so that the connection can be used again
	if response.StatusCode != http.StatusOK {
		return nodes.Vote{}
	}
	return nodes.Vote{Store: response.Header.Get(wire.HeaderStore), Node: response.Header.Get(wire.HeaderNode)}
}
