package client

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file says which calls follow the leader. Calls that any node can serve stay where they were sent, or
// replicas would take no load off the leader. test/clients/contract holds every client to this.

var urgentRenewals = nodes.Routing{Traffic: traffic.Urgent, Renewal: true}

func (op *Call) routing() nodes.Routing {
	r := nodes.Routing{Only: op.Endpoint, Traffic: op.traffic}
	switch {
	case op.traffic.Follows():
		r.Prefer = nodes.SameNode
	case op.Method != http.MethodGet && op.Method != http.MethodHead:
	case op.Path == wire.RouteWatch, op.Path == wire.RouteConfig, op.compact != nil && op.compact.Stale, op.Query.Get("consistency") == "stale":
		r.Prefer = nodes.SameNode
	case op.compact != nil, strings.HasPrefix(op.Path, wire.RouteKV), strings.HasPrefix(op.Path, wire.RouteDocument):
		r.Prefer = nodes.ListedLeader
	}
	return r
}

// awaitListed waits until a listed node can serve the keys under prefix again. It returns false if ctx ends first.
func (c *Client) awaitListed(ctx context.Context, prefix string) bool {
	pause := newBackoff(time.Second, 20*time.Second)
	for waitFor(ctx, pause.NextBackOff()); ctx.Err() == nil; waitFor(ctx, pause.NextBackOff()) {
		op, node := newList(prefix, []ReadOption{Limit(1)}), c.nodes.Current()
		_, err := c.try(ctx, &op, node)
		if err == nil {
			return true
		}
		c.nodes.SwitchFrom(node, err)
	}
	return false
}

// connectToLeader asks an unlisted leader for its status, over the way that calls with this routing need.
func (c *Client) connectToLeader(ctx context.Context, leader nodes.Target, r nodes.Routing) error {
	op := &Call{Method: http.MethodGet, Path: wire.RouteStatus, traffic: r.Traffic, reserved: r.Renewal}
	token, sent := c.AuthToken(), time.Now() // try might log in there, and other calls would wait for that
	deadline := sent.Add(c.cfg.tryTimeout())
	call, err := c.sendOverLink(ctx, c.wayFor(op, leader), op, token, sent, deadline)
	_, err = c.finishTry(ctx, op, leader, token, sent, deadline, call, err)
	return err
}
