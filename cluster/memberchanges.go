package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// memberChanges adds members, gives them votes, removes them, and makes another one the leader. Only the
// leader does any of that.
type memberChanges struct {
	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	store     *machine.Store
	proposer  *proposer
	transfers *raftfix.Transfers
	disk      *diskGuard
	heartbeat time.Duration
	rtt       time.Duration
	log       hclog.Logger

	transferred atomic.Pointer[time.Time] // when this node last transferred leadership; see linger

	// underWay holds a value while a member is added or removed. Two removals at once could leave no majority,
	// and a node could join while it is removed.
	underWay chan struct{}
	// responded is closed when Raft has responded to the change under way. It is nil until Raft is asked.
	// Guarded by underWay.
	responded chan struct{}
}

// beginChange waits until no other change of members is under way. Call endChange after the change.
func (c *memberChanges) beginChange(ctx context.Context) error {
	select {
	case c.underWay <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &Error{Reason: TimedOut, Err: ctx.Err()}
	}
}

// endChange allows the next change once Raft has responded, even if the caller has given up. Raft shows a new
// configuration only after it has stored it, so the next change would be decided on the old one.
func (c *memberChanges) endChange() {
	responded := c.responded
	if c.responded = nil; responded == nil {
		<-c.underWay
		return
	}
	go func() {
		select {
		case <-responded:
		case <-c.life.Down:
		}
		<-c.underWay
	}()
}

// awaitConfiguration waits for the change of Raft's configuration that is under way.
//
// The changes have no prevIndex, because the index that Raft's GetConfiguration returns is always 0.
func (c *memberChanges) awaitConfiguration(ctx context.Context, change raftfix.Future) error {
	responded := make(chan struct{})
	c.responded = responded
	return changeError(lifetime.WaitFor(ctx, func() error {
		defer close(responded)
		return change.Error()
	}))
}

// join does what Node.Join promises.
func (c *memberChanges) join(ctx context.Context, j Joiner, by fsm.Who) (Joined, error) {
	if err := c.beginChange(ctx); err != nil {
		return Joined{}, err
	}
	defer c.endChange()
	if err := c.checkJoiner(j); err != nil {
		return Joined{}, err
	}
	id, address := raftfix.ServerID(j.ServerID), raftfix.ConfigAddress(j.Name, j.RaftAddress, j.Replica, c.members.Servers())
	again := c.members.Has(id)
	if !again {
		if err := c.record(ctx, j, by); err != nil {
			return Joined{}, err
		}
		// A raise whose caller gave up may have come just before the record. None can come after it.
		if err := checkJoinerLevel(j, c.store.Head.Load().Level); err != nil {
			return Joined{}, err
		}
		added := c.members.Running().AddNonvoter(id, address, 0, raftfix.ChangeLimit)
		if err := c.awaitConfiguration(ctx, added); err != nil {
			return Joined{}, err
		}
	}
	return Joined{ClusterID: c.members.ClusterID(), Servers: c.members.ServerIDs(), Again: again}, nil
}

// nobody is the author of a join without a credential. An announcement of a node has no author at all, and
// access control never refuses it.
var nobody = fsm.Who{Principal: fsm.Anonymous}

// record commits the new member's record before Raft's configuration changes. So the evidence log says who
// added the node. The same entry ends the join secret. If this leader dies in between, that node can ask
// again, and no other node can use the secret.
func (c *memberChanges) record(ctx context.Context, j Joiner, by fsm.Who) error {
	if by == (fsm.Who{}) {
		by = nobody
	}
	d, err := c.proposer.commit(ctx, maxPatience, commandBy(by, &fsm.SetMember{
		Member: fsm.Member{Name: j.Name, ServerID: j.ServerID, RaftAddress: j.RaftAddress}, JoinSecret: j.JoinSecret,
	}))
	switch {
	case err != nil:
		return err
	case d.Code == fsm.Unauthenticated, d.Code == fsm.Forbidden && d.Right != 0:
		return notAllowed(&d)
	case d.Outcome == fsm.OutcomeApplied:
		return nil
	case d.Code == fsm.Forbidden:
		return &Error{Reason: Forbidden, Err: fmt.Errorf("the join secret is not for %s, or %s has joined already as another node", j.Name, j.Name)}
	}
	return &Error{Reason: Conflict, Err: fmt.Errorf("the store refuses the new member: %s", d.Code)}
}

// UpdateRecord commits the record that a member has announced, unless it was removed meanwhile.
func (c *memberChanges) updateRecord(ctx context.Context, m fsm.Member) error {
	ctx, cancel := context.WithTimeout(ctx, maxPatience)
	defer cancel()
	if err := c.beginChange(ctx); err != nil {
		return err
	}
	defer c.endChange()
	if !c.members.Has(raftfix.ServerID(m.ServerID)) {
		return fmt.Errorf("%s is no member any more", m.ServerID)
	}
	_, err := c.proposer.commit(ctx, maxPatience, &fsm.Command{Op: &fsm.SetMember{Member: m}})
	return err
}

// commandBy returns a command of the cluster itself that somebody has asked for.
func commandBy(who fsm.Who, op fsm.Op) *fsm.Command {
	return &fsm.Command{Request: fsm.Request{Author: who.Principal, Credential: who.Credential, Issued: who.Issued}, Op: op}
}

// notAllowed returns the error for a caller who lost the right to change members after the request had begun.
// It returns nil if d is no such refusal.
func notAllowed(d *fsm.Decision) error {
	switch d.Code {
	case fsm.Unauthenticated:
		return &Error{Reason: Unauthenticated}
	case fsm.Forbidden:
		return &Error{Reason: Forbidden, Err: errors.New("you may not change the members")}
	}
	return nil
}

// checkJoiner refuses a node that claims the name or the address of a member.
func (c *memberChanges) checkJoiner(j Joiner) error {
	id := raftfix.ServerID(j.ServerID)
	if err := CheckNodeName(j.Name); err != nil {
		return &Error{Reason: Conflict, Err: err}
	}
	if NameOf(id) != j.Name || j.RaftAddress == "" {
		return &Error{Reason: Conflict, Err: fmt.Errorf("server ID %q is not one of %q", j.ServerID, j.Name)}
	}
	if strings.Contains(j.RaftAddress, " ") {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%q is no host and port", j.RaftAddress)}
	}
	if !c.members.Leads() {
		return noLeader(c.members)
	}
	if err := checkJoinerLevel(j, c.store.Head.Load().Level); err != nil {
		return err
	}
	if m := c.store.Head.Load().Member(j.Name); m != nil && m.ServerID == j.ServerID && m.RaftAddress != j.RaftAddress {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is a member already, at %s; only the node itself can change that", j.ServerID, m.RaftAddress)}
	}
	for _, s := range c.members.Servers() {
		if NameOf(s.ID) == j.Name && s.ID != id {
			return &Error{Reason: Conflict, Err: fmt.Errorf("%q is a member already, as %s; remove it first", j.Name, s.ID)}
		}
		if c.peers.Address(s) == raftfix.ServerAddress(j.RaftAddress) && s.ID != id {
			return &Error{Reason: Conflict, Err: fmt.Errorf("%s is the address of %s", j.RaftAddress, s.ID)}
		}
	}
	return nil
}

// promote gives a vote to each member that has caught up, except for replicas.
func (c *memberChanges) promote() {
	for _, s := range c.members.Servers() {
		if s.Suffrage == raftfix.Voter || raftfix.IsReplica(s) {
			continue
		}
		ctx, cancel := context.WithTimeout(c.life.Ctx, c.heartbeat)
		own := c.store.Head.Load().Index // on a long line, more than MaxBehind entries come during the question
		applied, err := c.peers.AskNumber(ctx, s, roster.MethodApplied)
		if err == nil && applied+raftfix.MaxBehind >= own {
			err = c.giveVote(ctx, s)
		}
		cancel()
		if err != nil {
			c.log.Debug("promote", "server", s.ID, "error", err)
		}
	}
}

// giveVote makes s a voter, unless it was removed meanwhile. Raft would add it again.
func (c *memberChanges) giveVote(ctx context.Context, s raftfix.Server) error {
	if err := c.beginChange(ctx); err != nil {
		return err
	}
	defer c.endChange()
	if !c.members.Has(s.ID) {
		return nil
	}
	if c.members.IsReplica(s.ID) { // it was removed, and has joined again
		return nil
	}
	return c.awaitConfiguration(ctx, c.members.Running().AddVoter(s.ID, s.Address, 0, raftfix.ChangeLimit))
}

// remove does what Node.Remove promises. The record goes first. If this leader dies in between, the node
// is still a member and can be removed again. In the other order, a node that has never run would keep the
// record with which it may join.
func (c *memberChanges) remove(ctx context.Context, name string, by fsm.Who) error {
	if !c.members.Leads() {
		return noLeader(c.members)
	}
	if err := c.beginChange(ctx); err != nil {
		return err
	}
	defer c.endChange()
	command := commandBy(by, &fsm.RemoveMember{Name: name})
	server, ok := c.members.Named(name)
	if !ok && c.store.Head.Load().Member(name) == nil {
		// An earlier removal may not be committed yet. If this leader fails, the node stays a member.
		if err := awaitChange(ctx, c.members.Running().Barrier(raftfix.ChangeLimit)); err != nil {
			return err
		}
		return &Error{Reason: NoSuchMember}
	}
	if ok {
		if err := c.checkRemaining(ctx, server.ID); err != nil {
			return err
		}
		if err := c.disk.checkRemoval(server); err != nil {
			return err
		}
	}
	d, err := c.proposer.commit(ctx, maxPatience, command)
	if err == nil {
		err = notAllowed(&d)
	}
	if err != nil || !ok {
		return err
	}
	return c.awaitConfiguration(ctx, c.members.Running().RemoveServer(server.ID, 0, raftfix.ChangeLimit))
}

// checkRemaining refuses to remove a member if a majority of the remaining voters does not
// answer. They could not even commit the removal, and nothing could undo it.
func (c *memberChanges) checkRemaining(ctx context.Context, removed raftfix.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	remaining := slices.DeleteFunc(c.members.Voters(), func(s raftfix.Server) bool { return s.ID == removed })
	silent := make([]string, len(remaining)) // complete unless there are enough
	there, enough := raftfix.Majority(remaining, func(s raftfix.Server) bool {
		responds := c.peers.Responds(ctx, s)
		if !responds {
			silent[slices.Index(remaining, s)] = NameOf(s.ID)
		}
		return responds
	})
	if enough {
		return nil
	}
	err := fmt.Errorf(
		"without %s there would be %d voters, of which %d respond now: that is no majority, and the cluster could never commit anything again",
		NameOf(removed), len(remaining), there)
	if silent = slices.DeleteFunc(silent, func(name string) bool { return name == "" }); len(silent) > 0 {
		err = fmt.Errorf("%w. No response from %s", err, strings.Join(silent, ", "))
	}
	return &Error{Reason: Conflict, Err: err}
}

// awaitChange waits until Raft has responded, or ctx ends.
func awaitChange(ctx context.Context, change raftfix.Future) error {
	return changeError(lifetime.WaitFor(ctx, change.Error))
}

// changeError says what err means for a change of members or of the leader. If the leader or the caller's
// context has ended first, the change may still happen.
func changeError(err error) error {
	if err == nil {
		return nil
	}
	if certain, _ := raftfix.NeverLogged(err); certain {
		return &Error{Reason: NoLeader, Err: err}
	}
	return &Error{Reason: Lost, Unknown: true, Err: err}
}
