package client

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file says which calls follow the leader. Calls that any node can serve stay where they were sent, or
// replicas would take no load off the leader. test/clients/contract holds every client to this.

// routing says where the tries of a call go. The zero value prefers the leader.
type routing struct {
	only   string // if it is not empty, all tries go to the addresses of this URL
	prefer preference

	// These say which connection to open to an unlisted leader.
	traffic traffic
	renewal bool
}

var urgentRenewals = routing{traffic: urgent, renewal: true}

type preference int

const (
	anyLeader    preference = iota // other nodes would only forward the call
	listedLeader                   // any node serves the call, but asks the leader whether it is current
	sameNode                       // the call doesn't need the leader, or is not worth a connection to it
)

func (op *Call) routing() routing {
	r := routing{only: op.Endpoint, traffic: op.traffic}
	switch {
	case op.traffic.follows():
		r.prefer = sameNode
	case op.Method != http.MethodGet && op.Method != http.MethodHead:
	case op.Path == wire.RouteWatch, op.Path == wire.RouteConfig, op.compact != nil && op.compact.Stale, op.Query.Get("consistency") == "stale":
		r.prefer = sameNode
	case op.compact != nil, strings.HasPrefix(op.Path, wire.RouteKV), strings.HasPrefix(op.Path, wire.RouteDocument):
		r.prefer = listedLeader
	}
	return r
}

// awaitListed waits until a listed node can serve the keys under prefix again. It returns false if ctx ends first.
func (c *Client) awaitListed(ctx context.Context, prefix string) bool {
	pause := newBackoff(time.Second, 20*time.Second)
	for waitFor(ctx, pause.NextBackOff()); ctx.Err() == nil; waitFor(ctx, pause.NextBackOff()) {
		op, node := newList(prefix, []ReadOption{Limit(1)}), c.endpoints.currentListed()
		_, err := c.try(ctx, &op, node)
		if err == nil {
			return true
		}
		c.endpoints.switchFrom(node, err)
	}
	return false
}
