package raftfix

import (
	"sync"

	"github.com/hashicorp/raft"
)

// backtracking shortens the search for the last entry that a member has in common with the leader. Raft steps
// back by one entry in each round trip. After a burst of uncommitted writes that takes so long that the leader
// gives way, and the next one begins again.
//
// Here the step doubles with each refusal. Going back too far is safe, because the member still compares the
// entry there, and skips those that it has. A fixed, large step would resend much for a small conflict.
type backtracking struct {
	steps sync.Map // the last uint64 of each raft.ServerID whose search is under way
}

// maxStep keeps the step from overflowing if a member never accepts a call.
const maxStep = 1 << 16

// stepBack lowers the end of the log that a refusal reports, because Raft continues from there. It stays within
// this node's log, or Raft would send a snapshot that the member may not need.
func (b *backtracking) stepBack(id raft.ServerID, q *raft.AppendEntriesRequest, refusal *raft.AppendEntriesResponse, log raft.LogStore) {
	if refusal.Term > q.Term || refusal.LastLog < q.PrevLogEntry { // no conflict
		return
	}
	first, err := log.FirstIndex()
	if err != nil || first == 0 || first >= q.PrevLogEntry {
		return
	}
	step := uint64(1)
	if last, searching := b.steps.Load(id); searching {
		step = min(2*last.(uint64), maxStep)
	}
	b.steps.Store(id, step)
	refusal.LastLog = q.PrevLogEntry - min(step, q.PrevLogEntry-first)
}

// end notes that a member has accepted a call.
func (b *backtracking) end(id raft.ServerID) { b.steps.Delete(id) }
