package raftfix

import (
	"errors"

	"github.com/hashicorp/raft"
)

// If somebody empties the files of the log, entries between its first and its last can't be read. The node keeps
// running, because its memory may be the last copy of the data. Raft copes with most failed reads, but not with these:
//
//   - It panics if it can't read an entry that it has to apply.
//   - It refuses all entries that follow one that it can't compare.
//   - It then installs the leader's snapshot, and so removes later entries that it has acknowledged.

var errEntriesLost = errors.New("this node has lost entries that it has not applied")

// firstToCompare returns the first entry that a call of the leader is compared with. The earlier ones are committed.
func (g *Raft) firstToCompare() (uint64, error) {
	first, err := g.cfg.Stores.Log.FirstIndex()
	if g.cfg.Stores.HasLostEntries() {
		first = max(first, g.raft.Load().AppliedIndex()+1)
	}
	return first, err
}

// lastToApply returns index, or the entry before a lost one that Raft would have to apply to get there.
func (g *Raft) lastToApply(index uint64) uint64 {
	if !g.cfg.Stores.HasLostEntries() {
		return index
	}
	for next := g.raft.Load().AppliedIndex() + 1; next <= index; next++ {
		if g.isLost(next) {
			return next - 1
		}
	}
	return index
}

// canApplyLog reports whether this node could lead. A new leader applies all its entries.
func (g *Raft) canApplyLog() bool {
	if !g.cfg.Stores.HasLostEntries() {
		return true
	}
	last, err := g.cfg.Stores.Log.LastIndex()
	return err == nil && g.lastToApply(last) == last
}

// wouldRemoveUncompared reports whether Raft would remove entries after a snapshot that ends at index, although they
// may be the leader's.
func (g *Raft) wouldRemoveUncompared(index uint64) bool {
	last, _ := g.cfg.Stores.Log.LastIndex() // the log itself reports a failure
	return index < last && g.isLost(index)
}

func (g *Raft) isLost(index uint64) bool {
	err := g.cfg.Stores.Log.GetLog(index, new(raft.Log))
	return err != nil && !errors.Is(err, raft.ErrLogNotFound)
}
