package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
)

// transfer does what Node.Transfer promises.
func (c *memberChanges) transfer(ctx context.Context, name string) error {
	if !c.members.Leads() {
		return noLeader(c.members)
	}
	if name == NameOf(c.members.Self) {
		return nil // it already leads
	}
	if s, ok := c.members.Named(name); ok && raftfix.IsReplica(s) {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is a replica, and only a voter can lead", name)}
	}
	to := c.otherVoters()
	if name != "" {
		if to = slices.DeleteFunc(to, func(s raftfix.Server) bool { return NameOf(s.ID) != name }); len(to) == 0 {
			return &Error{Reason: NoSuchMember}
		}
		if err := c.disk.checkSuccessor(to[0].ID); err != nil {
			return err
		}
	}
	return c.transferTo(ctx, c.disk.preferIntact(to), raftfix.Stays)
}

// handOver does what Node.HandOver promises. It waits for a transfer that is under way, which may fail.
func (c *memberChanges) handOver() error {
	ctx, cancel := context.WithTimeout(c.life.Ctx, 6*c.heartbeat)
	defer cancel()
	defer c.linger(ctx)
	c.transfers.AwaitIdle(ctx)
	if to := c.otherVoters(); c.members.Leads() && len(to) > 0 {
		return c.transferTo(ctx, c.disk.preferIntact(to), raftfix.Stops)
	}
	return nil
}

// linger keeps a node running that has just transferred leadership. The others forward writes to it until they
// hear of the change. It must refuse those, because a closed connection would leave their outcome unknown.
func (c *memberChanges) linger(ctx context.Context) {
	at := c.transferred.Swap(nil)
	if at == nil || time.Since(*at) > c.heartbeat {
		return
	}
	for ctx.Err() == nil && !c.members.HasLeader() && time.Since(*at) < c.heartbeat {
		c.life.Pause(c.rtt)
	}
	select {
	case <-time.After(lastWords * c.rtt):
	case <-ctx.Done():
	}
}

func (c *memberChanges) otherVoters() []raftfix.Server {
	return slices.DeleteFunc(c.members.Voters(), func(s raftfix.Server) bool { return s.ID == c.members.Self })
}

func (c *memberChanges) transferTo(ctx context.Context, voters []raftfix.Server, then raftfix.Afterwards) error {
	switch asked, err := c.transfers.ToOneOf(ctx, voters, then); {
	case asked && err == nil:
		c.transferred.Store(new(time.Now()))
		return nil
	case asked:
		return changeError(err)
	case errors.Is(err, raftfix.ErrNotLeading):
		return noLeader(c.members)
	case errors.Is(err, ctx.Err()):
		return &Error{Reason: TimedOut, Err: err}
	default:
		return &Error{Reason: Conflict, Err: err}
	}
}
