// Package admin serves the operator's routes: members, principals, backups and health.
package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const memberTimeout = time.Minute // for a change of members

// Members serves the routes for the members of the cluster.
type Members struct {
	Node interface {
		memberList
		Hello() cluster.Hello
		IsLeader() bool
		Join(ctx context.Context, j cluster.Joiner, by fsm.Who) (cluster.Joined, error)
		Remove(ctx context.Context, name string, by fsm.Who) error
		Transfer(ctx context.Context, name string) error
	}
	Name      string // of the node
	Access    *access.Checker
	Answers   *answer.Sender
	Forwarder *store.Forwarder
}

type memberList interface {
	Status() cluster.Status
	Members() []cluster.MemberStatus
}

// GetCluster lists the members that this node knows.
func (h *Members) GetCluster(w http.ResponseWriter, _ *call.Call) error {
	call.SendOK(w, describeCluster(h.Node, h.Name))
	return nil
}

func describeCluster(node memberList, name string) *wire.Cluster {
	status := node.Status()
	answer := &wire.Cluster{ClusterID: status.ClusterID, Term: status.Term, Members: []wire.Member{}, Node: name}
	for _, m := range node.Members() {
		answer.Members = append(answer.Members, wire.Member(m))
		if m.Leader {
			answer.Leader = m.Name
		}
	}
	return answer
}

// JoinMember adds the node that sends the request to the cluster.
func (h *Members) JoinMember(w http.ResponseWriter, c *call.Call) error {
	var joiner cluster.Joiner
	if err := c.ReadJSON(w, call.MaxJSONBody, &joiner); err != nil {
		return err
	}
	level, _ := strconv.ParseUint(c.Header.Get(cluster.HeaderKnownLevel), 10, 8)
	joiner.KnownLevel = max(level, fsm.Level1)
	c.Names = []string{joiner.Name}
	if err := h.Access.RequireJoin(c, &joiner); err != nil {
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) { return h.Node.Join(ctx, joiner, c.Who) })
}

// RemoveMember removes the member in the path.
func (h *Members) RemoveMember(w http.ResponseWriter, c *call.Call) error {
	if c.Arg == "" {
		return problem.Invalid("name", "is empty")
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	if err := h.Access.Require(c); err != nil { // the body may have taken long
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := h.Node.Remove(ctx, c.Arg, c.Who); err != nil {
			return nil, err
		}
		return describeCluster(h.Node, h.Name), nil
	})
}

// TransferLeadership makes another voter the leader.
func (h *Members) TransferLeadership(w http.ResponseWriter, c *call.Call) error {
	var body wire.Transfer
	if err := c.ReadJSON(w, call.MaxJSONBody, &body); err != nil {
		return err
	}
	c.Names = []string{body.To}
	if err := h.Access.Require(c); err != nil { // the body may have taken long
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := h.Node.Transfer(ctx, body.To); err != nil {
			return nil, err
		}
		return describeCluster(h.Node, h.Name), nil
	})
}

// changeMembers runs a change on the leader: here if this node leads, otherwise by forwarding
// the request. It answers with what change returns.
func (h *Members) changeMembers(w http.ResponseWriter, c *call.Call, change func(ctx context.Context) (any, error)) error {
	if !h.Node.IsLeader() {
		return h.Forwarder.ToLeader(c.Context(), w, c, memberTimeout)
	}
	call.ExtendAnswerTime(w, memberTimeout)
	ctx, cancel := context.WithTimeout(c.Context(), memberTimeout)
	defer cancel()
	body, err := change(ctx)
	if err != nil {
		return problem.WithOutcome(err)
	}
	if joined, _ := body.(cluster.Joined); !joined.Again { // even a stranger can repeat a join
		h.Answers.Audit.AddChange(c, fsm.Recorded, 0)
	}
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Applied]
	call.SendOK(w, body)
	return nil
}

// GetPeer tells other nodes who this one is.
func (h *Members) GetPeer(w http.ResponseWriter, c *call.Call) error {
	call.SendOK(w, h.Node.Hello().For(c.Query.Get("server")))
	return nil
}

// promoter is a Node that can give a replica a vote.
type promoter interface {
	Promote(ctx context.Context, name string, by fsm.Who) error
}

var _ promoter = (*cluster.Node)(nil)

// PromoteMember gives a replica a vote.
func (h *Members) PromoteMember(w http.ResponseWriter, c *call.Call) error {
	node, ok := h.Node.(promoter)
	if !ok {
		return problem.New(wire.CodeRouteNotFound)
	}
	var body wire.Promote
	if err := c.ReadJSON(w, call.MaxJSONBody, &body); err != nil {
		return err
	}
	c.Names = []string{body.Name}
	if err := h.Access.Require(c); err != nil { // the body may have taken long
		return err
	}
	if body.Name == "" {
		return problem.Invalid("name", "is empty")
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		if err := node.Promote(ctx, body.Name, c.Who); err != nil {
			return nil, err
		}
		return describeCluster(h.Node, h.Name), nil
	})
}

// finalizer is a Node that can raise the cluster's level.
type finalizer interface {
	FinalizeUpgrade(ctx context.Context, by fsm.Who) (before uint64, err error)
}

var _ finalizer = (*cluster.Node)(nil)

// FinalizeUpgrade raises the cluster to the level of the leader's build.
func (h *Members) FinalizeUpgrade(w http.ResponseWriter, c *call.Call) error {
	node, ok := h.Node.(finalizer)
	if !ok {
		return problem.New(wire.CodeRouteNotFound)
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	if err := h.Access.Require(c); err != nil { // the body may have taken long
		return err
	}
	if err := h.checkLeaderUpgraded(); err != nil {
		return err
	}
	return h.changeMembers(w, c, func(ctx context.Context) (any, error) {
		before, err := node.FinalizeUpgrade(ctx, c.Who)
		return &wire.Finalized{Level: fsm.KnownLevel(), LevelBefore: before, Node: h.Name}, err
	})
}

// checkLeaderUpgraded refuses while the leader has an older build than another member. It would see
// nothing to raise.
func (h *Members) checkLeaderUpgraded() error {
	var leader cluster.MemberStatus
	newest := fsm.KnownLevel()
	for _, m := range h.Node.Members() {
		if m.Name == h.Name { // its record may still be that of its last build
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
