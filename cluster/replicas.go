package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// A replica is a member that gets no vote until an operator promotes it. It follows the log like any other
// member. Everything that needs a majority asks only membership.voters.

// promoteReplica does what Node.Promote promises.
func (c *memberChanges) promoteReplica(ctx context.Context, name string, by fsm.Who) error {
	if !c.members.Leads() {
		return noLeader(c.members)
	}
	if err := c.beginChange(ctx); err != nil {
		return err
	}
	defer c.endChange()
	s, ok := c.members.Named(name)
	switch {
	case !ok:
		return &Error{Reason: NoSuchMember}
	case s.Suffrage == raftfix.Voter: // an earlier promotion may not be committed yet
		return awaitChange(ctx, c.members.Running().Barrier(raftfix.ChangeLimit))
	}
	if err := c.checkPromotion(ctx, s); err != nil {
		return err
	}
	record := c.store.Head.Load().Member(name)
	if record == nil {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is being removed", name)}
	}
	// The record stays as it is. The entry checks the caller's right, and tells the evidence log who it was.
	d, err := c.proposer.commit(ctx, maxPatience, commandBy(by, &fsm.SetMember{Member: *record}))
	if err == nil {
		err = notAllowed(&d)
	}
	if err != nil {
		return err
	}
	return c.awaitConfiguration(ctx, c.members.Running().AddVoter(s.ID, s.Address, 0, raftfix.ChangeLimit))
}

// checkPromotion refuses a vote for a member that is down or far behind, because writes may have to wait
// for it. A member that responds keeps the majority that this leader has.
func (c *memberChanges) checkPromotion(ctx context.Context, s raftfix.Server) error {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	own := c.store.Head.Load().Index
	switch applied, err := c.peers.AskNumber(ctx, s, roster.MethodApplied); {
	case err != nil:
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s does not respond, so it gets no vote", NameOf(s.ID))}
	case applied == 0 || applied+raftfix.MaxBehind < own:
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is %d entries behind: promote it when it has caught up", NameOf(s.ID), own-applied)}
	}
	return nil
}

// leastAfterReplica is epoch.Least for the recovery of a replica. It may have missed much, and its site has
// other clocks. So it leaves an hour for their difference, and an epoch for a restore that it has not seen.
func leastAfterReplica(known *fsm.State, wall time.Time, minEpoch uint64) uint64 {
	unseen := min(max(known.Token(), known.Revision())/fsm.EpochSize+1, epoch.Max)
	return epoch.Least(wall.Add(time.Hour), max(minEpoch, unseen))
}
