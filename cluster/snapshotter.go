package cluster

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const snapshotMaxAge = time.Hour // after which there is a new snapshot if anything changed

// snapshotter takes a snapshot whenever one is due, after which Raft removes the log behind it. It
// also notices if that leaves Raft with a log it cannot use, see lostlog.go.
type snapshotter struct {
	cfg     Config
	life    *lifetime
	members *membership
	store   *store
	tuning  *tuning
	log     hclog.Logger
	fail    func(error) // ends the node

	failures  atomic.Uint64 // snapshots that could not be taken
	slot      snapshotSlot
	scrubbing scrubbing
}

// snapshotSlot keeps a node from taking a snapshot and installing one at the same time. Raft records its
// own snapshot as the newest outside its main loop, even if it has installed a later one meanwhile.
type snapshotSlot struct{ taken atomic.Bool }

func (t *snapshotSlot) begin() bool { return t.taken.CompareAndSwap(false, true) }
func (t *snapshotSlot) end()        { t.taken.Store(false) }

// run takes snapshots until the node stops. With few writes the size of the log never asks for
// one, so one is also taken by age if anything was applied. All nodes apply the same entries, so
// each stretches its limits by chance. Otherwise all would be busy with a snapshot at once.
func (c *snapshotter) run() {
	tick := time.NewTicker(c.cfg.SnapshotInterval)
	defer tick.Stop()
	newest, stretch := c.cfg.Elapsed(), 1+rand.Float64()/2
	c.store.backlog.markStored(c.cfg.Stores.Log) // here, so that the start does not wait for it
	for {
		select {
		case <-c.life.ctx.Done():
			return
		case <-tick.C:
		case <-c.store.backlog.long:
		}
		c.scrub()
		behind, head := &c.store.backlog, c.store.head.Load()
		old := head.Index > behind.index.Load() && c.cfg.Elapsed()-newest >= snapshotMaxAge
		if !old && !behind.due(head, c.cfg.SnapshotEntries, stretch) {
			continue
		}
		switch err := c.takeSnapshot(); {
		case err == nil, errors.Is(err, raft.ErrNothingNewToSnapshot):
			newest, stretch = c.cfg.Elapsed(), 1+rand.Float64()/2
		case !errors.Is(err, raft.ErrRaftShutdown):
			c.failures.Add(1)
			c.log.Error("no snapshot taken: the log grows until there is one", "error", err)
		}
	}
}

// takeSnapshot writes a snapshot and removes the log behind it, except for the entries that slow
// followers may still need.
func (c *snapshotter) takeSnapshot() error { return c.snapshotKeeping(c.cfg.TrailingEntries) }

// snapshotKeeping is takeSnapshot, but keeps at most so many entries.
func (c *snapshotter) snapshotKeeping(entries uint64) error {
	if !c.slot.begin() {
		return raft.ErrNothingNewToSnapshot // the leader's is being installed
	}
	defer c.slot.end()
	trailing := min(entries, c.store.backlog.trailing(c.store.head.Load().Index))
	c.tuning.change(func(settings *raft.ReloadableConfig) { settings.TrailingLogs = trailing })
	return c.members.raft.Load().Snapshot().Error()
}
