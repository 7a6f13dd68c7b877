package raftfix

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// guardedLog is the log as Raft gets it.
type guardedLog struct {
	raft.LogStore
	node *Raft
}

// StoreLogs implements raft.LogStore. It offers the entries to the pipelines before it stores them.
//
// It stops a leader that could not store a change of the members, for example on a full disk. Raft would
// use the new configuration all the same, although no log has it. A leader stores each one by itself.
//
// A node that could not store entries abstains. Otherwise it could win every election, because a new leader's
// own entries are small enough to fit.
func (l guardedLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		storage.AddChecksums(entries)
		l.node.pipelines.offer(entries)
	}
	start := time.Now()
	err := l.LogStore.StoreLogs(entries)
	took := time.Since(start)
	l.node.hooks.OnWrite(took)
	l.node.timers.noteWrite(l.node.Self, start, took)
	if err == nil {
		l.node.history.noteStored(entries)
		l.node.worked.Store(true)
		l.node.appendFailed.Store(false)
		return nil
	}
	// Ask Raft, because the rest of the node learns only a moment later that it follows.
	r := l.node.raft.Load()
	leads := r != nil && r.State() == raft.Leader
	if leads && entries[0].Type == raft.LogConfiguration {
		l.node.hooks.Fail(fmt.Errorf("a change of the members could not be stored: %w; start this node again", err))
	}
	// A follower gets the same entries again and again. That must not keep it out of elections for good.
	again := l.node.appendFailed.Swap(true)
	if leads || !again {
		l.node.abstain()
	}
	l.node.hooks.OnRefused(err)
	return err
}

// GetLog implements raft.LogStore. It leaves out the data of commands that are applied and in a snapshot. Raft reads
// them only to compare terms or to send them, and then loads hundreds at once, whatever their size. loadData adds
// the data to those that are sent.
//
// Raft also needs the term of the entry with which a member's snapshot ends. The log may begin just after it.
func (l guardedLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		first, _ := l.FirstIndex() // Raft gets the first error
		if term := l.node.catchUps.snapshotTerm(index); term != 0 && index+1 == first {
			*entry = raft.Log{Index: index, Term: term}
			return nil
		}
	}
	if err == nil && entry.Type == raft.LogCommand && index <= loadMark(&l.node.history.snapshot).index {
		if r := l.node.raft.Load(); r != nil && index <= r.AppliedIndex() {
			entry.Data = nil
		}
	}
	return err
}

// loadData returns the whole entry for one that GetLog has returned.
func (g *Raft) loadData(entry *raft.Log) (*raft.Log, error) {
	if entry.Type != raft.LogCommand || entry.Data != nil {
		return entry, nil
	}
	whole := new(raft.Log)
	return whole, g.cfg.Stores.Log.GetLog(entry.Index, whole)
}

// DeleteRange implements raft.LogStore. It reports a whole segment as wasted whenever Raft truncates the log,
// as it does on a former leader. raft-wal then begins a new segment, and the old one keeps its full size until
// a snapshot removes it. So frequent elections would fill the disk.
//
// When a leader removes its oldest entries, it keeps those for members that catch up.
func (l guardedLog) DeleteRange(low, high uint64) error {
	if first, err := l.FirstIndex(); err == nil && low > first {
		l.node.hooks.OnTruncate(l.node.cfg.Stores.SegmentBytes)
	} else if kept := l.node.catchUps.firstKept(high); kept <= high {
		if kept <= low {
			return nil
		}
		high = kept - 1
	}
	return l.LogStore.DeleteRange(low, high)
}

// IsMonotonic implements raft.MonotonicLogStore. Without it, Raft would leave gaps in the log.
func (l guardedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// errLogReplaced ends a node whose Raft cannot continue in this process.
var errLogReplaced = errors.New("a snapshot has replaced log entries that raft still counts on: start this node again")

// WatchLog ends the node if its Raft can accept no entry any more. That happens to a former leader
// with many uncommitted entries, when it receives a snapshot that ends before they do. Raft removes
// the entries but still believes that they are there. So it refuses what follows the snapshot, and
// the leader sends the snapshot again, for ever (hashicorp/raft #697). Only at its start does Raft
// look how long its log is. The same happens if it has removed conflicting entries, and the disk is too
// full for the new ones.
func (g *Raft) WatchLog() {
	for before, ticks := uint64(0), 0; g.cfg.Life.PauseAbout(time.Second); ticks++ {
		last := g.RemovedEntry()
		if last == 0 || last != before { // once may be in the middle of a change
			before, ticks = last, 0
		} else if stored, _ := g.cfg.Stores.Log.LastIndex(); stored == 0 || ticks > slowWriteTicks {
			g.hooks.Fail(errLogReplaced)
			return
		}
	}
}

// slowWriteTicks is how long the write of new entries may take after conflicting ones were removed. The
// watchdog allows a disk five seconds.
const slowWriteTicks = 5

// RemovedEntry returns the index of the last entry that Raft believes to have, if that entry was
// removed. Otherwise it returns 0.
func (g *Raft) RemovedEntry() uint64 {
	last := g.raft.Load().LastIndex()
	if stored, err := g.cfg.Stores.Log.LastIndex(); err != nil || stored >= last {
		return 0
	}
	if _, snapshot := g.ends(); last <= snapshot.Index {
		return 0
	}
	return last
}

// LastCommand returns the index of the newest command in log, or 0. Raft's own entries don't count,
// because they don't move the index of the state. Raft reports the errors.
func LastCommand(log raft.LogStore) uint64 {
	var entry raft.Log
	for index, _ := log.LastIndex(); index > 0 && log.GetLog(index, &entry) == nil; index-- {
		if entry.Type == raft.LogCommand {
			return index
		}
	}
	return 0
}

// LogEnd names the last entry of a log.
type LogEnd struct{ Term, Index uint64 }

// After compares two logs as Raft does in an election. The longer log is not always ahead: a former
// leader may have many entries that were never committed.
func (e LogEnd) After(other LogEnd) bool {
	return e.Term > other.Term || e.Term == other.Term && e.Index > other.Index
}

// EndOfLog returns the last entry that Raft has, in its log or in its snapshot.
func (g *Raft) EndOfLog() LogEnd {
	log, snapshot := g.ends()
	if snapshot.After(log) {
		return snapshot
	}
	return log
}

// ends returns where Raft's log and its newest snapshot end. That stays true if somebody deletes their files.
func (g *Raft) ends() (log, snapshot LogEnd) {
	stats := g.raft.Load().Stats() // Raft reveals the terms in no other way
	read := func(name string) (end LogEnd) {
		end.Term, _ = strconv.ParseUint(stats[name+"_term"], 10, 64)
		end.Index, _ = strconv.ParseUint(stats[name+"_index"], 10, 64)
		return end
	}
	return read("last_log"), read("last_snapshot")
}
