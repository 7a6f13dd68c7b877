package httpapi

import (
	"context"
	"net/http"
	"strconv"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// getCluster lists the members that this node knows.
func (h *Handler) getCluster(w http.ResponseWriter, _ *call) error {
	sendOK(w, h.cluster())
	return nil
}

func (h *Handler) cluster() *wire.Cluster {
	status := h.node.Status()
	answer := &wire.Cluster{ClusterID: status.ClusterID, Term: status.Term, Members: []wire.Member{}, Node: h.name}
	for _, m := range h.node.Members() {
		answer.Members = append(answer.Members, wire.Member(m))
		if m.Leader {
			answer.Leader = m.Name
		}
	}
	return answer
}

// joinMember adds the node that sends the request to the cluster.
func (h *Handler) joinMember(w http.ResponseWriter, c *call) error {
	var joiner cluster.Joiner
	if err := c.readJSON(w, maxJSONBody, &joiner); err != nil {
		return err
	}
	level, _ := strconv.ParseUint(c.Header.Get(cluster.HeaderKnownLevel), 10, 8)
	joiner.KnownLevel = max(level, fsm.Level1)
	c.names = []string{joiner.Name}
	if err := h.access.requireJoin(c, &joiner); err != nil {
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) { return h.node.Join(ctx, joiner, c.who) })
}

func (h *Handler) removeMember(w http.ResponseWriter, c *call) error {
	if c.arg == "" {
		return invalid("name", "is empty")
	}
	if err := c.readEmptyBody(w); err != nil {
		return err
	}
	if err := h.access.require(c); err != nil { // the body may have taken long
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := h.node.Remove(ctx, c.arg, c.who); err != nil {
			return nil, err
		}
		return h.cluster(), nil
	})
}

func (h *Handler) transferLeadership(w http.ResponseWriter, c *call) error {
	var body wire.Transfer
	if err := c.readJSON(w, maxJSONBody, &body); err != nil {
		return err
	}
	c.names = []string{body.To}
	if err := h.access.require(c); err != nil { // the body may have taken long
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := h.node.Transfer(ctx, body.To); err != nil {
			return nil, err
		}
		return h.cluster(), nil
	})
}

// changeMembers runs a change on the leader: here if this node leads, otherwise by forwarding
// the request. It answers with what change returns.
func (h *Handler) changeMembers(w http.ResponseWriter, c *call, change func(ctx context.Context) (any, error)) error {
	if !h.node.IsLeader() {
		return h.forwarder.toLeader(w, c, memberTimeout)
	}
	extendAnswerTime(w, memberTimeout)
	ctx, cancel := context.WithTimeout(c.Context(), memberTimeout)
	defer cancel()
	body, err := change(ctx)
	if err != nil {
		return withOutcome(err)
	}
	if joined, _ := body.(cluster.Joined); !joined.Again { // even a stranger can repeat a join
		h.answers.audit.addChange(c, fsm.Recorded, 0)
	}
	w.Header()[wire.HeaderOutcome] = outcomes[wire.Applied]
	sendOK(w, body)
	return nil
}

// getPeer tells other nodes who this one is.
func (h *Handler) getPeer(w http.ResponseWriter, c *call) error {
	sendOK(w, h.node.Hello().For(c.query.Get("server")))
	return nil
}
