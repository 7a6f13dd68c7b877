package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// finalizer is a Node that can raise the cluster's level.
type finalizer interface {
	FinalizeUpgrade(ctx context.Context, by fsm.Who) (before uint64, err error)
}

var _ finalizer = (*cluster.Node)(nil)

// finalizeUpgrade raises the cluster to the level of the leader's build.
func (h *Handler) finalizeUpgrade(w http.ResponseWriter, c *call) error {
	node, ok := h.node.(finalizer)
	if !ok {
		return refuse(wire.CodeRouteNotFound)
	}
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	if err := h.access.require(c); err != nil { // the body may have taken long
		return err
	}
	for _, m := range h.node.Members() {
		if m.Leader && m.Name != h.name && m.KnownLevel == fsm.Level1 { // it doesn't have this route
			return &cluster.Error{Reason: cluster.Conflict, Err: fmt.Errorf("%s runs a build that knows only level 1: upgrade every node first", m.Name)}
		}
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		before, err := node.FinalizeUpgrade(ctx, c.who)
		return &wire.Finalized{Level: fsm.KnownLevel(), LevelBefore: before, Node: h.name}, err
	})
}
