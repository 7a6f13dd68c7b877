package cluster_test

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// raftInvariants checks Raft's own promises, each time a node writes to its log:
//
//  1. A term has one leader.
//  2. Entries with the same index and term are equal, and so are the entries before them.
//
// A leader begins its term with an entry, which it stores before it sends it. So the node that first
// stores such an entry acts as the leader of that term, and no leader goes unnoticed. A follower may be the
// first to store later entries, see pipelines.
type raftInvariants struct {
	t *testing.T

	mu      sync.Mutex
	leaders map[uint64]string // by term
	entries map[entryID]madeEntry
}

type entryID struct{ index, term uint64 }

// madeEntry is an entry as its leader stored it.
type madeEntry struct {
	raft.Log
	termBefore uint64 // of the entry before it; 0 if that one was not in the log
}

// checkRaft checks Raft's invariants from now on. Call it before the first election.
func (net *simNet) checkRaft() *raftInvariants {
	c := &raftInvariants{t: net.t, leaders: map[uint64]string{}, entries: map[entryID]madeEntry{}}
	net.invariants.Store(c)
	return c
}

// check checks entries that a node is about to append to its log.
func (c *raftInvariants) check(name string, log raft.LogStore, entries []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var before raft.Log
	if len(entries) > 0 {
		_ = log.GetLog(entries[0].Index-1, &before) // it may be in a snapshot
	}
	for _, entry := range entries {
		if entry.Index > 1 { // each founder makes the first entry itself
			c.checkEntry(name, madeEntry{*entry, before.Term})
		}
		before = *entry
	}
}

func (c *raftInvariants) checkEntry(name string, e madeEntry) {
	id := entryID{e.Index, e.Term}
	first, known := c.entries[id]
	beginsTerm := e.Type == raft.LogNoop || e.termBefore != 0 && e.termBefore != e.Term
	if !known && beginsTerm || known && !first.AppendedAt.Equal(e.AppendedAt) {
		c.checkLeader(name, e)
	}
	switch {
	case !known:
		c.entries[id] = e
	case e.Type != first.Type || !bytes.Equal(e.Data, first.Data):
		c.t.Errorf("logs differ: %s stores %s, but another node has stored %s", name, e, first)
	case e.termBefore != first.termBefore && e.termBefore != 0 && first.termBefore != 0:
		c.t.Errorf("logs differ: %s stores %s after one of term %d, but another node after one of term %d", name, e, e.termBefore, first.termBefore)
	}
}

func (c *raftInvariants) checkLeader(name string, e madeEntry) {
	if leader, taken := c.leaders[e.Term]; !taken {
		c.leaders[e.Term] = name
	} else if leader != name {
		c.t.Errorf("two leaders in one term: %s leads, but %s makes %s", leader, name, e)
	}
}

// terms returns how many terms have had a leader.
func (c *raftInvariants) terms() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.leaders)
}

func (e madeEntry) String() string {
	return fmt.Sprintf("entry %d of term %d (%s, %d bytes)", e.Index, e.Term, e.Type, len(e.Data))
}
