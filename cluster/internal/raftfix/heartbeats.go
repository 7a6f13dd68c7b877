package raftfix

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeats passes the leader's heartbeats to Raft's main loop.
//
// Raft would handle them on the goroutine of their connection, and change its state and term there
// while the main loop still acts for the old term. That gives two leaders in one term
// (hashicorp/raft#695). So Raft's own handler is never called.
//
// The main loop may be busy for long, with a slow disk or a snapshot. That must not cause an election:
//
//  1. The leader needs responses to keep its lease. A follower responds to a heartbeat of its own
//     term at once. The response acknowledges no entry and confirms no read, so it may be out of date.
//  2. The heartbeat counts for the follower's timeout when it arrives, and not when the loop sees it.
type heartbeats struct {
	node    *Raft
	timeout time.Duration   // Raft's heartbeat timeout
	down    <-chan struct{} // closed when Raft has shut down
	loop    chan<- raft.RPC // to Raft's main loop

	answered chan *raft.AppendEntriesRequest // that the main loop has not seen yet; holds one
}

// receive handles a heartbeat on the goroutine of its connection. It only reads Raft's state.
func (h *heartbeats) receive(call raft.RPC) {
	q, r := call.Command.(*raft.AppendEntriesRequest), h.node.raft.Load()
	if r.State() != raft.Follower || r.CurrentTerm() != q.Term {
		select {
		case h.loop <- call:
		case <-h.down:
			call.Respond(nil, raft.ErrRaftShutdown)
		}
		return
	}
	h.node.timers.beaten.Store(q.Term)
	h.node.timers.noteContact(theLeader)
	select {
	case h.answered <- q:
	default:
	}
	call.Respond(&raft.AppendEntriesResponse{Term: q.Term, LastLog: r.LastIndex(), Success: true}, nil)
}

// run gives the answered heartbeats to the main loop, until Raft shuts down.
func (h *heartbeats) run() {
	for {
		select {
		case q := <-h.answered:
			h.deliver(q)
		case <-h.down:
			return
		}
	}
}

// deliver waits until the main loop has taken q or a newer heartbeat. It gives up when the leader has
// been silent for a heartbeat timeout, because a late heartbeat would delay the election.
func (h *heartbeats) deliver(q *raft.AppendEntriesRequest) {
	silent := time.After(h.timeout)
	handled := make(chan raft.RPCResponse, 1)
	for {
		select {
		case h.loop <- raft.RPC{Command: q, RespChan: handled}:
			<-handled
			return
		case q = <-h.answered:
			silent = time.After(h.timeout)
		case <-silent:
			return
		case <-h.down:
			return
		}
	}
}
