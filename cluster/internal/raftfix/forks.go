package raftfix

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// If most voters start from old files, the cluster forgets a part of its history, and uses those indexes and terms
// again. Raft takes entries with the same index and term for equal, and replaces applied ones without a word. So a
// member with newer files would serve writes that the others never had. The checks here stop it instead.

// mark is what is known about an entry. The zero mark contradicts nothing.
type mark struct {
	index, term uint64
	sum         uint32 // of a command; 0 if unknown. Raft's own entries may differ, because each node bootstraps with one.
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func markOf(entry *raft.Log) mark {
	m := mark{index: entry.Index, term: entry.Term}
	if !isRaftsOwn(entry) {
		m.sum = crc32.Checksum(entry.Data, castagnoli)
	}
	return m
}

// A mark travels in the field Leader of a call, which Raft ignores if the header has an address. Raft itself
// puts that address there, and none begins with 0.
//
//	| 0 | index, 8 bytes | term, 8 bytes | sum, 4 bytes |
func (m mark) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 1, 21), m.index)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, m.term), m.sum)
}

func decodeMark(b []byte) mark {
	if len(b) != 21 || b[0] != 0 {
		return mark{}
	}
	return mark{binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:]), binary.BigEndian.Uint32(b[17:])}
}

// contradicts reports whether a leader's log can't have theirs, given that m exists. A leader has every committed
// entry, and the terms in its log never fall.
func (m mark) contradicts(theirs mark, committed bool) bool {
	switch {
	case m.index == 0 || theirs.index == 0:
		return false
	case theirs.term == m.term:
		return theirs.index == m.index && theirs.sum != 0 && m.sum != 0 && theirs.sum != m.sum
	case theirs.term > m.term:
		return committed && theirs.index <= m.index
	}
	return committed && theirs.index >= m.index
}

// history keeps two marks in memory. Heartbeats must not wait for the disk, and a snapshot may have emptied the log.
type history struct {
	newest   atomic.Pointer[mark] // the command that this node has stored last
	snapshot atomic.Pointer[mark] // the last entry in its newest snapshot
}

func loadMark(from *atomic.Pointer[mark]) mark {
	if m := from.Load(); m != nil {
		return *m
	}
	return mark{}
}

func (h *history) load(stores *storage.Stores) {
	if snapshots, err := stores.Snapshots.List(); err == nil && len(snapshots) > 0 {
		h.snapshot.Store(&mark{index: snapshots[0].Index, term: snapshots[0].Term})
	}
	var entry raft.Log
	if stores.Log.GetLog(LastCommand(stores.Log), &entry) == nil {
		h.newest.Store(new(markOf(&entry)))
	}
}

func (h *history) noteStored(entries []*raft.Log) {
	for i := len(entries) - 1; i >= 0; i-- {
		if !isRaftsOwn(entries[i]) {
			h.newest.Store(new(markOf(entries[i])))
			return
		}
	}
}

// markAt returns the mark of an entry in this node's log, or the zero mark.
func (g *Raft) markAt(index uint64) mark {
	var entry raft.Log
	if g.cfg.Stores.Log.GetLog(index, &entry) != nil {
		return mark{}
	}
	return markOf(&entry)
}

// addMark tells the follower what Raft does not: the contents of the entry before those of q. A heartbeat has none,
// and gets the newest command if that is certainly in this leader's log.
func (g *Raft) addMark(q *raft.AppendEntriesRequest) {
	m := loadMark(&g.history.newest)
	if q.PrevLogEntry > 0 && (m.index != q.PrevLogEntry || m.term != q.PrevLogTerm) {
		m = g.markAt(q.PrevLogEntry)
	} else if q.PrevLogEntry == 0 && m.term != q.Term {
		m = mark{}
	}
	//lint:ignore SA1019 the field is free because it is deprecated
	q.Leader = m.encode()
}

// checkFork returns an error, and ends the node, if the leader of term has an entry that Raft's promises rule out.
// It reads from the log only if it is asked to.
func (g *Raft) checkFork(term uint64, readLog bool, theirs ...mark) error {
	// Only a leader of this node's term or later must have all that is committed. So read that before the term.
	applied, snapshot, newest := g.hooks.LastApplied(), loadMark(&g.history.snapshot), loadMark(&g.history.newest)
	if term < g.raft.Load().CurrentTerm() {
		return nil
	}
	for _, m := range theirs {
		own := newest
		if readLog && m.index < newest.index {
			own = g.markAt(m.index)
		}
		if snapshot.contradicts(m, true) || newest.contradicts(m, newest.index <= applied) || own.contradicts(m, own.index <= applied) {
			return g.hooks.Forked(m.index)
		}
	}
	return nil
}

// checkEntriesFork is checkFork for all that q says about the leader's log. Only entries that this node already has
// cost anything.
func (g *Raft) checkEntriesFork(q *raft.AppendEntriesRequest) error {
	//lint:ignore SA1019 see addMark
	theirs := []mark{decodeMark(q.Leader)}
	if isHeartbeat(q) {
		return g.checkFork(q.Term, false, theirs...)
	}
	if theirs[0].index == 0 {
		theirs[0] = mark{index: q.PrevLogEntry, term: q.PrevLogTerm}
	}
	last := g.raft.Load().LastIndex()
	for _, entry := range q.Entries {
		if entry.Index > last {
			break
		}
		theirs = append(theirs, markOf(entry))
	}
	if err := g.checkFork(q.Term, true, theirs...); err != nil {
		return err
	}
	// The leader of the snapshot's term has committed it. So this call is out of date, or from a second leader
	// of that term. Its entries may be gone from the log, and then nothing shows which.
	if s := loadMark(&g.history.snapshot); q.Term == s.term && q.PrevLogEntry < s.index && q.LeaderCommitIndex < s.index {
		return errBehindSnapshot
	}
	return nil
}

var errBehindSnapshot = errors.New("the leader has not committed what this node has in its snapshot")
