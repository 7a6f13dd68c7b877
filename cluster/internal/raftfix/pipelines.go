package raftfix

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// reopenAfter is the least time between two pipelines to one member in a term.
const reopenAfter = time.Second

// pipelines sends entries to the members as soon as they exist. Raft sends them only after its own sync, and after the
// response to its last call. So a write would wait for two syncs and up to two round trips.
//
// Raft does not notice. It stores the entries, counts itself, and makes one call at a time. That call is not sent, and
// ends when the member has confirmed its entries through the pipeline. So Raft commits nothing that this node does
// not have on disk.
//
// A pipeline knows only success. Anything else closes it, and Raft's calls are sent again, beginning with the one that
// waits. So Raft alone repairs logs, and no state of a pipeline can leave a member behind.
type pipelines struct {
	node        *Raft
	lastOffered atomic.Uint64 // the index of the newest entry, which may not be in the log yet

	mu     sync.Mutex
	newest map[raft.ServerID]*pipeline // open or not
}

func newPipelines(node *Raft) *pipelines {
	return &pipelines{node: node, newest: map[raft.ServerID]*pipeline{}}
}

// open begins to connect to a member that has accepted q, unless it has a pipeline.
func (ps *pipelines) open(id raft.ServerID, q *raft.AppendEntriesRequest) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if old := ps.newest[id]; old != nil {
		if old.term > q.Term || old.term == q.Term && (old.ctx.Err() == nil || time.Since(old.opened) < reopenAfter) {
			return
		}
		old.close(errFormerLeader)
	}
	p := &pipeline{
		node: ps.node, to: id, at: ps.node.hooks.AddressOf(id), header: q.RPCHeader, term: q.Term, opened: time.Now(),
		work: make(chan struct{}, 1), responded: make(chan struct{}, 1), stirred: make(chan struct{}, 1),
	}
	p.ctx, p.close = context.WithCancelCause(context.Background())
	ps.newest[id] = p
	go func() {
		p.close(p.run())
		p.offer(nil)
		ps.node.log.Debug("pipeline closed", "server", id, "reason", context.Cause(p.ctx))
	}()
}

// of returns the pipeline to a member in a term, or nil.
func (ps *pipelines) of(id raft.ServerID, term uint64) *pipeline {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.newest[id]; p != nil && p.term == term {
		return p
	}
	return nil
}

// closeAll is for a node that has changed its role.
func (ps *pipelines) closeAll() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.newest {
		p.close(errFormerLeader)
	}
	clear(ps.newest)
}

// offer lets the pipelines send entries that Raft is about to store. It never waits. They must have their checksums.
//
// If the leader's write fails or the node crashes, members may have entries that the leader lacks. Their
// outcome is unknown, as after any change of leaders. No other entry can get the same index and term,
// because this node never leads in that term again.
//
// Only commands go ahead of the disk. If one of two voters had its own removal and the leader lost it, the leader could
// never get that vote, and the other would never ask for one.
func (ps *pipelines) offer(entries []*raft.Log) {
	ps.lastOffered.Store(entries[len(entries)-1].Index)
	defer ps.endRests()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if len(ps.newest) == 0 || slices.ContainsFunc(entries, isRaftsOwn) {
		return
	}
	for _, p := range ps.newest {
		if p.term == entries[0].Term && p.ctx.Err() == nil {
			p.offer(entries)
		}
	}
}

func isRaftsOwn(entry *raft.Log) bool { return entry.Type != raft.LogCommand }
