package raftfix

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/trouble"
)

// catchUpSilence is how long the log is kept for a member that stores nothing after its snapshot.
const catchUpSilence = time.Minute

// Retention says which entries stay in the log behind a snapshot.
type Retention struct {
	Trailing uint64 // so many stay in any case

	// A member that catches up can keep the log from this entry on. Limit says why no earlier one may stay.
	Oldest uint64
	Limit  string
}

// catchUps keeps the log for members that get a snapshot, until they have caught up. Raft would remove the
// entries that follow the snapshot while that is under way. So the member would need another one, again and again.
type catchUps struct {
	node *Raft

	// Guarded by mu.
	mu        sync.Mutex
	members   map[raft.ServerID]*catchUp
	retention Retention // of the newest snapshot
}

// catchUp is how far one member has got.
type catchUp struct {
	term     uint64 // in which this node leads
	snapshot LogEnd
	sending  bool      // the snapshot is under way
	needs    uint64    // the entry after which Raft continues. It reads that one, too
	advanced time.Time // when the member last stored something
	cutOff   bool      // the log no longer has that entry
}

// beginSnapshot notes that the leader begins to send a snapshot.
func (c *catchUps) beginSnapshot(id raft.ServerID, q *raft.InstallSnapshotRequest) *catchUp {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &catchUp{term: q.Term, snapshot: LogEnd{Term: q.LastLogTerm, Index: q.LastLogIndex}, sending: true, needs: q.LastLogIndex}
	if c.members == nil {
		c.members = map[raft.ServerID]*catchUp{}
	}
	c.members[id] = m
	return m
}

// endSnapshot notes the result. After a failure Raft sends its newest snapshot, which needs no earlier entries.
func (c *catchUps) endSnapshot(m *catchUp, installed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m.sending, m.advanced = false, time.Now()
	m.cutOff = m.cutOff || !installed
}

// noteProgress notes that a member is storing entries. One call of Raft may take many writes.
func (c *catchUps) noteProgress(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.members[id]; m != nil {
		m.advanced = time.Now()
	}
}

// noteAccepted notes that Raft's call q has succeeded.
func (c *catchUps) noteAccepted(id raft.ServerID, q *raft.AppendEntriesRequest) {
	c.mu.Lock()
	m := c.members[id]
	current := m != nil && m.term == q.Term
	caughtUp := current && lastIndex(q) >= c.node.raft.Load().CommitIndex()
	if caughtUp {
		delete(c.members, id)
	} else if current {
		m.needs, m.cutOff = lastIndex(q), false
	}
	c.mu.Unlock()
	if caughtUp {
		c.node.cfg.Troubles.End(trouble.CatchUp, string(id))
	}
}

func (c *catchUps) setRetention(r Retention) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retention = r
}

// firstKept returns the first entry that stays when Raft wants to remove those up to high.
func (c *catchUps) firstKept(high uint64) uint64 {
	first := high + 1
	var ended, cutOff []raft.ServerID
	c.mu.Lock()
	retention := c.retention
	for id, m := range c.members {
		switch {
		case !c.isLeader(m.term) || !m.sending && time.Since(m.advanced) > catchUpSilence:
			delete(c.members, id)
			ended = append(ended, id)
		case m.cutOff:
		case m.needs > high: // on a long line, it may never have all that is committed
			if m.needs > m.snapshot.Index {
				ended = append(ended, id)
			}
		case m.needs < retention.Oldest:
			m.cutOff = true
			cutOff = append(cutOff, id)
		default:
			first = min(first, m.needs)
		}
	}
	c.mu.Unlock()
	for _, id := range ended {
		c.node.cfg.Troubles.End(trouble.CatchUp, string(id))
	}
	for _, id := range cutOff {
		c.node.cfg.Troubles.Report(c.node.log, trouble.CatchUp, string(id), "member", NameOf(id), "because", retention.Limit)
	}
	return first
}

// isLeader reports whether this node leads in term. A follower must remove all that Raft asks it to.
func (c *catchUps) isLeader(term uint64) bool {
	r := c.node.raft.Load()
	return r.State() == raft.Leader && r.CurrentTerm() == term
}

// snapshotTerm returns the term of an entry with which a member's snapshot ends, or 0.
func (c *catchUps) snapshotTerm(index uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.members {
		if m.snapshot.Index == index && c.isLeader(m.term) {
			return m.snapshot.Term
		}
	}
	return 0
}
