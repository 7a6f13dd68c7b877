package httpapi

import (
	"context"
	"net/http"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// promoter is a Node that can give a replica a vote.
type promoter interface {
	Promote(ctx context.Context, name string, by fsm.Who) error
}

var _ promoter = (*cluster.Node)(nil)

func (h *Handler) promoteMember(w http.ResponseWriter, c *call) error {
	node, ok := h.node.(promoter)
	if !ok {
		return refuse(wire.CodeRouteNotFound)
	}
	var body wire.Promote
	if err := c.readJSON(w, maxJSONBody, &body); err != nil {
		return err
	}
	c.names = []string{body.Name}
	if err := h.access.require(c); err != nil { // the body may have taken long
		return err
	}
	if body.Name == "" {
		return invalid("name", "is empty")
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := node.Promote(ctx, body.Name, c.who); err != nil {
			return nil, err
		}
		return h.cluster(), nil
	})
}
