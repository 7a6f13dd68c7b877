package cluster

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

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

// scrub removes the files with values that were erased: it takes a snapshot, and drops the log and the
// snapshots before it. The newest file of the log stays if an entry has arrived meanwhile. It is then tried
// again, less and less often, until a try meets no write or that file is full.
func (c *snapshotter) scrub() {
	s, erased := &c.scrubbing, c.store.head.Load().ErasedIndex
	if erased <= s.done.Load() {
		return
	}
	if erased != s.tried {
		s.pause = scrubPause
	}
	if s.tried != 0 && c.cfg.Elapsed()-s.at < s.pause {
		return
	}
	clean, err := c.cfg.Stores.Scrub(erased)
	if !clean {
		if erased == s.tried {
			s.pause = min(2*s.pause, snapshotMaxAge)
		}
		if err = c.snapshotKeeping(0); err == nil {
			clean, err = c.cfg.Stores.Scrub(erased)
		}
		s.tried, s.at = erased, c.cfg.Elapsed()
	}
	if clean {
		s.done.Store(erased)
	} else if err != nil && !errors.Is(err, raft.ErrRaftShutdown) && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		c.log.Error("erased values are still on the disk", "error", err)
	}
}

// holdsErased reports whether the disk may still have values that were erased.
func (c *snapshotter) holdsErased() bool {
	return c.store.head.Load().ErasedIndex > c.scrubbing.done.Load()
}
