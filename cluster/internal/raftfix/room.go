package raftfix

import (
	"fmt"
	"math"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/trouble"
)

// soleSnapshot remembers the last removal of old snapshots, because each reads the whole newest one.
type soleSnapshot struct {
	newest   uint64 // index of Raft's snapshot at that time
	readable uint64 // index of the one that has stayed; 0 if none could be read
}

// MakeRoom removes what the node can do without if space is tight for a snapshot of a size. Raft only does so after a
// new snapshot. So many trailing entries stay in the log.
func (g *Raft) MakeRoom(size, trailing uint64) {
	if g.cfg.Stores.Room.IsTight(size) && g.busyWithSnapshot.CompareAndSwap(false, true) {
		defer g.busyWithSnapshot.Store(false)
		g.makeRoom(size, trailing)
	}
}

// makeRoom is MakeRoom for the holder of busyWithSnapshot. The older snapshots go first, because slow followers may
// need the log.
func (g *Raft) makeRoom(size, trailing uint64) {
	stores, newest := g.cfg.Stores, loadMark(&g.history.snapshot).index
	if g.sole.newest != newest && stores.Room.IsTight(size) {
		readable, err := stores.RemoveOldSnapshots()
		if err != nil {
			g.log.Warn("old snapshots were not removed", "error", err)
		}
		g.sole = soleSnapshot{newest: newest, readable: readable}
	}
	if !stores.Room.IsTight(size) || stores.NeedsSnapshot() {
		return
	}
	first, _ := stores.Log.FirstIndex() // the log itself reports a failure
	last, _ := stores.Log.LastIndex()
	// One entry stays in any case, because an empty log needs a new segment.
	high := min(g.sole.readable, newest, last-min(last, max(trailing, 1)))
	if first != 0 && first <= high {
		g.catchUps.setRetention(Retention{Oldest: math.MaxUint64, Limit: "this leader lacks space for its next snapshot"})
		_ = guardedLog{stores.Log, g}.DeleteRange(first, high)
	}
}

// checkRoomFor refuses the leader's snapshot unless it fits. The caller holds busyWithSnapshot. The leader sends it
// again, with pauses that grow.
func (g *Raft) checkRoomFor(q *raft.InstallSnapshotRequest) error {
	size := uint64(max(q.Size, 0))
	g.makeRoom(size, 0)
	err := g.cfg.Stores.Room.CheckSnapshot(size)
	if err != nil {
		err = fmt.Errorf("receive the leader's snapshot: %w", err)
	}
	g.cfg.Troubles.Check(g.log, trouble.Snapshot, "received", err)
	return err
}
