package raftfix

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
)

const (
	// leaderProbes is how often a follower tries the port of a leader that has hung up. The kernel closes
	// the sockets of a dead process one by one, so the port may be the last.
	leaderProbes = 4
	// maxForgets is how often the follower forgets that leader. A message that was on its way can bring a
	// dead leader back, but one that keeps coming back is alive.
	maxForgets = 3
	// candidateGap is the time between two voters' first requests for pre-votes, in units of the RTT. If
	// they all asked at once, they would split the vote and wait for Raft's timeout after all.
	candidateGap = 5
)

// takeover replaces a leader whose process has ended, without waiting for Raft's timeout.
//
//  1. The leader closes a stream, and its port refuses connections. A leader that is slow or cut off
//     does neither.
//  2. The follower forgets the leader, because Raft grants no pre-vote while it knows one.
//  3. It asks for pre-votes. A voter that still follows the leader refuses. So a follower that is wrong,
//     for example because of a firewall, changes nothing. The next heartbeat corrects it.
//  4. With a majority it starts an election, as if the leader had transferred leadership to it.
//
// Raft alone decides that election. If any step fails, its own timeout still applies.
type takeover struct {
	node      *Raft
	life      *lifetime.Lifetime
	transport *guardedTransport
	rtt       time.Duration
}

// run makes an attempt whenever the leader hangs up, until Raft shuts down.
func (t *takeover) run() {
	for {
		select {
		case id := <-t.node.cfg.Port.HungUp():
			term := t.node.raft.Load().CurrentTerm()
			if leader, known := t.node.OtherLeader(); known && leader.ID == id {
				t.attempt(leader, term)
			}
		case <-t.life.Down:
			return
		}
	}
}

func (t *takeover) attempt(leader raft.Server, term uint64) {
	ctx, cancel := context.WithTimeout(t.life.Ctx, t.node.cfg.Heartbeat)
	defer cancel()
	successors := slices.DeleteFunc(t.node.Voters(), func(s raft.Server) bool { return s.ID == leader.ID })
	rank := slices.IndexFunc(successors, func(s raft.Server) bool { return s.ID == t.node.Self })
	if rank < 0 || !t.isGone(ctx, leader) {
		return
	}
	t.node.log.Info("the leader's port refuses connections", "leader", leader.ID, "term", term)
	turn, forgets := time.Now().Add(time.Duration(rank*candidateGap)*t.rtt), 0
	for pause := t.rtt / 2; ctx.Err() == nil && t.follows(term); pause += t.rtt / 2 {
		if known, ok := t.node.OtherLeader(); ok {
			if forgets++; known.ID != leader.ID || forgets > maxForgets {
				return
			}
			t.transport.askRaft(forgetLeader(term))
		}
		if !time.Now().Before(turn) && t.winsPreVote(leader, term) && ctx.Err() == nil {
			t.startElection(term)
			return
		}
		t.life.Pause(pause)
	}
}

// anonymous is the header of a call that names no sender, such as one to this node's own Raft.
var anonymous = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}

func (t *takeover) isGone(ctx context.Context, leader raft.Server) bool {
	for probe := range leaderProbes {
		if t.life.Pause(time.Duration(probe)*t.rtt/2) && t.node.cfg.Port.Refuses(ctx, t.node.hooks.Address(leader)) {
			return true
		}
	}
	return false
}

func (t *takeover) follows(term uint64) bool {
	r := t.node.raft.Load()
	return r.State() == raft.Follower && r.CurrentTerm() == term
}

// winsPreVote reports whether a majority would vote for this node in the next term.
func (t *takeover) winsPreVote(leader raft.Server, term uint64) bool {
	var last raft.Log
	if t.node.cfg.Stores.Log.GetLog(t.node.raft.Load().LastIndex(), &last) != nil {
		return false // the entry is only in a snapshot
	}
	header := anonymous
	header.ID, header.Addr = []byte(t.node.Self), t.transport.EncodePeer(t.node.Self, t.transport.LocalAddr())
	_, won := Majority(t.node.Voters(), func(voter raft.Server) bool {
		if voter.ID == t.node.Self || voter.ID == leader.ID {
			return voter.ID == t.node.Self
		}
		request := raft.RequestPreVoteRequest{RPCHeader: header, Term: term + 1, LastLogIndex: last.Index, LastLogTerm: last.Term}
		var response raft.RequestPreVoteResponse
		return t.transport.RequestPreVote(voter.ID, voter.Address, &request, &response) == nil && response.Granted
	})
	return won
}

// startElection makes Raft a candidate, unless another node has become one meanwhile.
func (t *takeover) startElection(term uint64) {
	// Raft ignores a call of term 0, but responds only when it has stored a vote that it is busy with.
	t.transport.askRaft(&raft.AppendEntriesRequest{RPCHeader: anonymous})
	if !t.follows(term) {
		return
	}
	select {
	case t.transport.calls <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: anonymous}, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-t.life.Down:
	}
}
