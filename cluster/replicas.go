package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/epoch"
)

// A replica is a member that gets no vote until an operator promotes it. It follows the log like any other
// member. Everything that needs a majority asks only membership.voters.

// maxReplicaGroup is how many entries one call to a replica may carry.
const maxReplicaGroup = 4096

// isReplica reports whether the member id is a replica.
func (m *membership) isReplica(id raft.ServerID) bool {
	return slices.ContainsFunc(m.servers(), func(s raft.Server) bool { return s.ID == id && isReplica(s) })
}

// promoteReplica does what Node.Promote promises.
func (c *memberChanges) promoteReplica(ctx context.Context, name string, by fsm.Who) error {
	if !c.members.leads() {
		return c.members.noLeader()
	}
	if err := c.beginChange(ctx); err != nil {
		return err
	}
	defer c.endChange()
	s, ok := c.members.named(name)
	switch {
	case !ok:
		return &Error{Reason: NoSuchMember}
	case s.Suffrage == raft.Voter: // an earlier promotion may not be committed yet
		return awaitChange(ctx, c.members.raft.Load().Barrier(presenceLimit))
	}
	if err := c.checkPromotion(ctx, s); err != nil {
		return err
	}
	record := c.store.head.Load().Member(name)
	if record == nil {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is being removed", name)}
	}
	// The record stays as it is. The entry checks the caller's right, and tells the evidence log who it was.
	d, err := c.proposer.commit(ctx, presenceLimit, commandBy(by, &fsm.SetMember{Member: *record}))
	if err == nil {
		err = notAllowed(&d)
	}
	if err != nil {
		return err
	}
	return c.awaitConfiguration(ctx, c.members.raft.Load().AddVoter(s.ID, s.Address, 0, c.heartbeat))
}

// checkPromotion refuses a vote for a member that is down or far behind, because writes may have to wait
// for it. A member that responds keeps the majority that this leader has.
func (c *memberChanges) checkPromotion(ctx context.Context, s raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, presenceLimit)
	defer cancel()
	own := c.store.head.Load().Index
	switch applied, err := c.peers.askNumber(ctx, s, methodApplied); {
	case err != nil:
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s does not respond, so it gets no vote", NameOf(s.ID))}
	case applied == 0 || applied+maxBehind < own:
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is %d entries behind: promote it when it has caught up", NameOf(s.ID), own-applied)}
	}
	return nil
}

// extendGroup adds the next entries of the log to a full call. Raft sends one call at a time, so a replica
// at a distance of 80 ms could otherwise follow only 12 full calls a second. Raft continues after the last
// entry that it finds in q.
func extendGroup(q *raft.AppendEntriesRequest, log raft.LogStore, last uint64) {
	size := 0
	for _, entry := range q.Entries {
		size += len(entry.Data)
	}
	for next := q.PrevLogEntry + uint64(len(q.Entries)) + 1; next <= last && len(q.Entries) < maxReplicaGroup && size < maxGroupBytes; next++ {
		entry := new(raft.Log)
		if log.GetLog(next, entry) != nil {
			return
		}
		q.Entries, size = append(q.Entries, entry), size+len(entry.Data)
	}
}

// leastAfterReplica is epoch.Least for the recovery of a replica. It may have missed much, and its site has
// other clocks. So it leaves an hour for their difference, and an epoch for a restore that it has not seen.
func leastAfterReplica(known *fsm.State, wall time.Time, minEpoch uint64) uint64 {
	unseen := min(max(known.Token(), known.Revision())/fsm.EpochSize+1, epoch.Max)
	return epoch.Least(wall.Add(time.Hour), max(minEpoch, unseen))
}
