package machine

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/snapshot"
)

const snapshotMaxAge = time.Hour // after which there is a new snapshot if anything changed

// Bounds of the time after a failed snapshot. It doubles with each one, and stays below the time after which a
// trouble ends by itself.
const (
	minFailurePause = time.Second
	maxFailurePause = time.Minute
)

// tightSegments is how many segments of log are worth an early snapshot if space is tight.
const tightSegments = 2

// Snapshotter takes a snapshot whenever one is due, after which Raft removes the log behind it.
type Snapshotter struct {
	Life     *lifetime.Lifetime
	Raft     *raftfix.Raft
	Stores   *storage.Stores
	Store    *Store
	Elapsed  func() time.Duration
	Log      hclog.Logger
	Troubles *trouble.Set

	Interval        time.Duration // between two looks at the backlog
	LeastEntries    uint64        // after which a snapshot is due under any load
	TrailingEntries uint64        // that stay in the log behind a snapshot

	FreeSpace  func() (uint64, error)
	StorageLow uint64 // bytes of free space that the log for other members must leave

	Failures  atomic.Uint64 // snapshots that could not be taken
	scrubbing scrubbing

	// Owned by the goroutine of Run.
	repairedAt   time.Duration // by Elapsed
	repairPause  time.Duration // after that
	failedAt     time.Duration // by Elapsed
	failurePause time.Duration // after that; 0 unless the last snapshot has failed
}

// Run takes snapshots until the node stops. With few writes the size of the log never asks for
// one, so one is also taken by age if anything was applied. All nodes apply the same entries, so
// each stretches its limits by chance. Otherwise all would be busy with a snapshot at once.
func (c *Snapshotter) Run() {
	tick := time.NewTicker(c.Interval)
	defer tick.Stop()
	newest, stretch := c.Elapsed(), 1+rand.Float64()/2
	replay := newReplayLimit(newest, &c.Store.Backlog, c.Store.Head.Load())
	c.Store.Backlog.markStored(c.Stores.Log) // here, so that the start does not wait for it
	for {
		select {
		case <-c.Life.Ctx.Done():
			return
		case <-tick.C:
		case <-c.Store.Backlog.long:
		}
		if c.Stores.HasLostDirectory() { // a failed snapshot would only add wrong advice to that trouble
			continue
		}
		c.Scrub()
		c.repair()
		c.makeRoom()
		behind, head := &c.Store.Backlog, c.Store.Head.Load()
		old := head.Index > behind.index.Load() && c.Elapsed()-newest >= snapshotMaxAge
		// Later, the log may have taken the space of the snapshot that would free it.
		early := behind.bytes() >= tightSegments*c.Stores.SegmentBytes && c.isTight()
		replay.look(c.Elapsed(), behind, head)
		slowsStart := replay.isReached(behind, head, c.LeastEntries, stretch)
		if !old && !early && !slowsStart && !behind.due(head, c.LeastEntries, stretch) {
			c.noteResult(nil) // another snapshot has taken the place of one that failed
			continue
		}
		if c.Elapsed()-c.failedAt < c.failurePause {
			continue
		}
		began := c.Elapsed()
		switch err := c.TakeSnapshot(); {
		case err == nil, errors.Is(err, raftfix.ErrNothingNewToSnapshot):
			newest, stretch = c.Elapsed(), 1+rand.Float64()/2
			replay.snapshotTime = newest - began
			c.noteResult(nil)
		case !errors.Is(err, raftfix.ErrRaftShutdown):
			c.noteResult(err)
		}
	}
}

// noteResult begins, prolongs or ends the trouble of failed snapshots.
func (c *Snapshotter) noteResult(err error) {
	c.Troubles.Check(c.Log, trouble.Snapshot, "", err)
	if err == nil {
		c.failurePause = 0
		return
	}
	c.Failures.Add(1)
	c.failedAt, c.failurePause = c.Elapsed(), min(max(2*c.failurePause, minFailurePause), maxFailurePause)
}

func (c *Snapshotter) isTight() bool { return c.Stores.Room.IsTight(c.Store.Backlog.NextSize()) }

// tightTrailing returns how many entries stay behind a snapshot if space is tight.
func (c *Snapshotter) tightTrailing() uint64 {
	return max(1, min(c.TrailingEntries, c.Store.Backlog.newestWithin(c.Store.Head.Load().Index, c.Stores.SegmentBytes)))
}

// makeRoom doesn't wait until a snapshot is due, because a node that counts as full gets few entries.
func (c *Snapshotter) makeRoom() { c.Raft.MakeRoom(c.Store.Backlog.NextSize(), c.tightTrailing()) }

// takeIfItFits takes a snapshot. If space is tight, it first finds out its size. A try that must fail would make the node
// count as full for a while.
func (c *Snapshotter) takeIfItFits(keep raftfix.Retention) error {
	if c.isTight() {
		info, err := snapshot.Write(io.Discard, c.Store.State())
		if err == nil {
			err = c.Stores.Room.CheckSnapshot(uint64(info.Bytes))
		}
		if err != nil {
			return fmt.Errorf("write snapshot: %w", err)
		}
	}
	return c.Raft.TakeSnapshot(keep)
}

// TakeSnapshot writes a snapshot and removes the log behind it, except for the entries that slow
// followers may still need.
func (c *Snapshotter) TakeSnapshot() error {
	behind := &c.Store.Backlog
	keep := raftfix.Retention{
		Trailing: min(c.TrailingEntries, behind.trailing(c.Store.Head.Load().Index)),
		Oldest:   behind.oldestForCatchUp(),
		Limit:    fmt.Sprintf("it is more than %d MiB behind", behind.catchUpBytes()>>20),
	}
	// This snapshot must fit, and the next one, and the log in between.
	needed := c.StorageLow + 2*uint64(behind.size.Load()+behind.maxBytes())
	if free, err := c.FreeSpace(); err == nil && free < needed {
		keep.Oldest, keep.Limit = math.MaxUint64, fmt.Sprintf("this leader has less than %d MiB free", needed>>20)
	}
	return c.takeIfItFits(keep)
}

// Bounds of the time between two snapshots that are only taken because files are missing. It doubles with each one.
const (
	minRepairPause = 2 * time.Second
	maxRepairPause = 20 * time.Second
)

// repair makes up for segments and snapshots that somebody has deleted or emptied. A snapshot with no log behind it needs
// none of them. The next append ends a lost segment. If that comes during the snapshot, it takes a second one.
func (c *Snapshotter) repair() {
	since := c.Elapsed() - c.repairedAt
	if !c.Stores.NeedsSnapshot() || since < c.repairPause {
		return
	}
	if since > 2*maxRepairPause { // a new loss
		c.repairPause = 0
	}
	err := c.takeIfItFits(raftfix.Retention{Oldest: math.MaxUint64, Limit: "files of the data directory were gone"})
	if err != nil && !errors.Is(err, raftfix.ErrRaftShutdown) {
		c.Log.Error("no snapshot has replaced the missing files", "error", err)
	}
	c.repairedAt, c.repairPause = c.Elapsed(), min(max(2*c.repairPause, minRepairPause), maxRepairPause)
}

// scrubPause is the least time between two snapshots that are only taken to get rid of erased values.
const scrubPause = time.Minute

// scrubbing is how far a node has got with removing erased values from its disk.
type scrubbing struct {
	done atomic.Uint64 // index of the newest Erase whose values are gone

	// Owned by the goroutine of the snapshotter.
	tried uint64 // index of the Erase at the last try
	at    time.Duration
	pause time.Duration // until the next try for the same Erase
}

// Scrub removes the files with values that were erased: it takes a snapshot, and drops the log and the
// snapshots before it. The newest file of the log stays if an entry has arrived meanwhile. It is then tried
// again, less and less often, until a try meets no write or that file is full.
func (c *Snapshotter) Scrub() {
	s, erased := &c.scrubbing, c.Store.Head.Load().ErasedIndex
	if erased <= s.done.Load() {
		return
	}
	if erased != s.tried {
		s.pause = scrubPause
	}
	if s.tried != 0 && c.Elapsed()-s.at < s.pause {
		return
	}
	clean, err := c.Stores.Scrub(erased)
	if !clean {
		if erased == s.tried {
			s.pause = min(2*s.pause, snapshotMaxAge)
		}
		err = c.takeIfItFits(raftfix.Retention{Oldest: math.MaxUint64, Limit: "the log had values that were erased"})
		if err == nil {
			clean, err = c.Stores.Scrub(erased)
		}
		s.tried, s.at = erased, c.Elapsed()
	}
	if clean {
		s.done.Store(erased)
	} else if err != nil && !errors.Is(err, raftfix.ErrRaftShutdown) && !errors.Is(err, raftfix.ErrNothingNewToSnapshot) {
		c.Log.Error("erased values are still on the disk", "error", err)
	}
}

// HoldsErased reports whether the disk may still have values that were erased.
func (c *Snapshotter) HoldsErased() bool {
	return c.Store.Head.Load().ErasedIndex > c.scrubbing.done.Load()
}
