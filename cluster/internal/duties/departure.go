package duties

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

// presence says whether a node that wants to stop can count on another voter. The numbers are the
// responses to MethodPresence.
type presence uint64

const (
	staying presence = iota
	waiting          // it wants to stop, but will ask the others first
	leaving          // it is asking the others now, or has decided to stop
	behind           // it stays, but has not caught up with a leader, or has lost its files
	silent           // never sent
)

// Both ages are in heartbeat timeouts, of at least leastUnit.
const (
	behindAge  = 2  // from which others don't count on a node
	uselessAge = 20 // from which a node is part of no majority; longer than an election
	leastUnit  = 500 * time.Millisecond
)

// Departure delays the stop of a voter without which the cluster would lose its majority.
type Departure struct {
	Life      *lifetime.Lifetime
	Members   *roster.Membership
	Peers     *roster.Peers
	Store     *machine.Store
	Age       func() time.Duration // see Node.Age
	LostFiles func() bool          // of this node
	Heartbeat time.Duration
	Log       hclog.Logger

	own atomic.Uint64 // staying, waiting or leaving
}

// Await returns when the majority no longer depends on this node, or after limit.
func (d *Departure) Await(limit time.Duration) {
	ctx, cancel := context.WithTimeout(d.Life.Ctx, limit)
	defer cancel()
	defer d.own.Store(uint64(leaving))
	for round := 0; ctx.Err() == nil; round++ {
		// This comes before the questions, so that two nodes never both count on the other.
		d.own.Store(uint64(leaving))
		needed, missing := d.isNeeded(ctx)
		if !needed {
			if round > 0 {
				d.Log.Info("this node stops waiting, because the others have a majority, or would have none with it")
			}
			return
		}
		d.own.Store(uint64(waiting))
		if round == 0 {
			d.Log.Warn("this node keeps serving, because the others have no majority without it", "waits_for", missing, "limit", limit)
		}
		select {
		case <-time.After(d.unit() + rand.N(2*d.unit())): // the jitter lets one of two nodes go first
		case <-d.Life.Done:
			return
		case <-ctx.Done():
		}
	}
	if limit > 0 {
		d.Log.Warn("--stop-wait is over, so this node stops although the others have no majority without it")
	}
}

// ServePresence responds to MethodPresence.
func (d *Departure) ServePresence() []byte {
	own := presence(d.own.Load())
	switch {
	case own == waiting && d.LostFiles(): // nobody may count on it, but the others must learn that it stops too
		own = leaving
	case own != leaving && d.Age() > behindAge*d.unit(), own == staying && d.LostFiles():
		own = behind
	}
	return roster.EncodeNumber(uint64(own))
}

// ServeReachRest responds to MethodReachRest.
func (d *Departure) ServeReachRest(ctx context.Context, caller raftfix.ServerID) []byte {
	ctx, cancel := context.WithTimeout(ctx, 2*d.unit())
	defer cancel()
	responds := func(s raftfix.Server) bool { return s.ID != caller && d.Peers.Responds(ctx, s) }
	if _, reached := raftfix.Majority(d.Members.Voters(), responds); reached {
		return roster.EncodeNumber(1)
	}
	return roster.EncodeNumber(0)
}

// isNeeded reports whether waiting keeps a majority alive. It also names the voters that it can't count on.
func (d *Departure) isNeeded(ctx context.Context) (needed bool, missing []string) {
	voters := d.Members.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(s raftfix.Server) bool { return s.ID == d.Members.Self })
	votes := len(others) < len(voters)
	if !votes || len(others) == 0 || d.Age() > uselessAge*d.unit() {
		return false, nil
	}
	count := map[presence]int{}
	var current []raftfix.Server
	for i, p := range roster.AskAll(others, func(s raftfix.Server) presence { return d.ask(ctx, s) }) {
		count[p]++
		if p == staying || p == waiting {
			current = append(current, others[i])
		} else {
			missing = append(missing, raftfix.NameOf(others[i].ID))
		}
	}
	hasMajority := len(current) > len(voters)/2
	if hasMajority {
		cutOff := d.findCutOff(ctx, current)
		hasMajority, missing = len(current)-len(cutOff) > len(voters)/2, append(missing, cutOff...)
	}
	// If the whole cluster is being stopped, nobody will come back. Silence alone doesn't show that.
	allStop := count[staying]+count[behind] == 0 && count[waiting]+count[leaving] > 0
	if allStop && !hasMajority {
		d.Log.Info("this node doesn't wait, because all voters that respond are stopping too")
	}
	return !hasMajority && !allStop, missing
}

// findCutOff names the voters that could not lead the rest. One that has just returned may have a new address,
// which this node has found while another still has the old one in a cache.
func (d *Departure) findCutOff(ctx context.Context, voters []raftfix.Server) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 4*d.unit())
	defer cancel()
	for i, canLead := range roster.AskAll(voters, func(s raftfix.Server) bool {
		reaches, err := d.Peers.AskNumber(ctx, s, roster.MethodReachRest)
		return err == nil && reaches == 1
	}) {
		if !canLead {
			names = append(names, raftfix.NameOf(voters[i].ID))
		}
	}
	return names
}

func (d *Departure) ask(ctx context.Context, s raftfix.Server) presence {
	ctx, cancel := context.WithTimeout(ctx, 4*d.unit())
	defer cancel()
	p, err := d.Peers.AskNumber(ctx, s, roster.MethodPresence)
	if err != nil {
		return silent
	}
	return presence(p)
}

func (d *Departure) unit() time.Duration { return max(d.Heartbeat, leastUnit) }
