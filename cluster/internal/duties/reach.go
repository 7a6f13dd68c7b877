package duties

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
)

const (
	reachEvery  = time.Second
	reachChecks = 2 // that must fail in a row
)

// Reach replaces a leader that can dial the others but can't be dialed, for example behind a firewall. Raft needs only
// the leader's connections, but the followers need their own to forward writes and reads.
//
// The leader asks the voters to call it back. It gives way if a majority can't, but can dial each other.
// Otherwise no other leader would be better.
type Reach struct {
	Life    *lifetime.Lifetime
	Members *roster.Membership
	Peers   *roster.Peers
	Commits *CommitWatch
}

// Run checks until this leadership ends.
func (r *Reach) Run(lead *roster.Leadership) {
	for failed := 0; r.Life.PauseAbout(reachEvery) && r.Members.Lead.Load() == lead; {
		if failed++; !r.othersAreBetter() {
			failed = 0
		} else if failed == reachChecks {
			r.Commits.GiveWay(lead.Term, "most voters can't connect to this leader, so it gives way", "address", r.Peers.Own.Address)
		}
	}
}

// othersAreBetter reports whether most voters can't dial this node, but can dial a majority.
func (r *Reach) othersAreBetter() bool {
	ctx, cancel := context.WithTimeout(r.Life.Ctx, 2*roster.PresenceLimit)
	defer cancel()
	voters := r.Members.Voters()
	_, most := raftfix.Majority(voters, func(s raftfix.Server) bool {
		if s.ID == r.Members.Self {
			return false
		}
		reached, err := r.Peers.AskNumber(ctx, s, roster.MethodCallBack)
		return err == nil && reached > uint64(len(voters)/2)
	})
	return most
}

// Serve responds to the leader. If this node can't dial it, the number says how many voters it reaches, including
// itself. Otherwise it is 0.
func (r *Reach) Serve(ctx context.Context, leader raftfix.ServerID) []byte {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	voters := r.Members.Voters()
	at := slices.IndexFunc(voters, func(s raftfix.Server) bool { return s.ID == leader })
	if at < 0 {
		return roster.EncodeNumber(0)
	}
	_, err := r.Peers.Call(ctx, voters[at], roster.MethodTerm, nil)
	if _, unsent := errors.AsType[*transport.NotSentError](err); !unsent {
		return roster.EncodeNumber(0)
	}
	reached, _ := raftfix.Majority(voters, func(s raftfix.Server) bool { return s.ID != leader && r.Peers.Responds(ctx, s) })
	return roster.EncodeNumber(uint64(reached))
}
