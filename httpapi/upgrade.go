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
	if err := h.checkLeaderUpgraded(); err != nil {
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		before, err := node.FinalizeUpgrade(ctx, c.who)
		return &wire.Finalized{Level: fsm.KnownLevel(), LevelBefore: before, Node: h.name}, err
	})
}

// checkLeaderUpgraded refuses while the leader has an older build than another member. It would see
// nothing to raise, or would not even have the route.
func (h *Handler) checkLeaderUpgraded() error {
	var leader cluster.MemberStatus
	newest := fsm.KnownLevel()
	for _, m := range h.node.Members() {
		if m.Name == h.name { // its record may still be that of its last build
			m.KnownLevel = fsm.KnownLevel()
		}
		if newest = max(newest, m.KnownLevel); m.Leader {
			leader = m
		}
	}
	if leader.KnownLevel == 0 || leader.KnownLevel == newest {
		return nil
	}
	return &cluster.Error{Reason: cluster.Conflict, Err: fmt.Errorf(
		"%s runs a build that knows only level %d: upgrade every node first", leader.Name, leader.KnownLevel)}
}
