package cluster

import "errors"

// errLogReplaced ends a node whose Raft cannot continue in this process.
var errLogReplaced = errors.New("a snapshot has replaced log entries that raft still counts on: start this node again")

// watchLog ends the node if its Raft can accept no entry any more. That happens to a former leader
// with many uncommitted entries, when it receives a snapshot that ends before they do. Raft removes
// the entries but still believes that they are there. So it refuses what follows the snapshot, and
// the leader sends the snapshot again, for ever (hashicorp/raft #697). Only at its start does Raft
// look how long its log is. The same happens if it has removed conflicting entries, and the disk is too
// full for the new ones.
func (c *snapshotter) watchLog() {
	for before, ticks := uint64(0), 0; c.life.pause(tickEvery); ticks++ {
		last := c.removedEntry()
		if last == 0 || last != before { // once may be in the middle of a change
			before, ticks = last, 0
		} else if stored, _ := c.cfg.Stores.Log.LastIndex(); stored == 0 || ticks > slowWriteTicks {
			c.fail(errLogReplaced)
			return
		}
	}
}

// slowWriteTicks is how long the write of new entries may take after conflicting ones were removed. The
// watchdog allows a disk five seconds.
const slowWriteTicks = 5

// removedEntry returns the index of the last entry that Raft believes to have, if that entry was
// removed. Otherwise it returns 0.
func (c *snapshotter) removedEntry() uint64 {
	last := c.members.raft.Load().LastIndex()
	if stored, err := c.cfg.Stores.Log.LastIndex(); err != nil || stored >= last {
		return 0
	}
	snapshots, err := c.cfg.Stores.Snapshots.List()
	if err != nil || len(snapshots) > 0 && last <= snapshots[0].Index {
		return 0
	}
	return last
}
