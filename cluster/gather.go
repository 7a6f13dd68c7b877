package cluster

import (
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
)

const (
	leastGathered = 2                    // writers, such as the old and the new holder of a contended lock
	maxGatherTime = 2 * time.Millisecond // however slow the commits are
	maxGatherRest = 64                   // groups
)

// gatherer lets the proposer wait a moment for the callers that it has just answered. Busy callers
// send their next write at once. Without the wait they miss the next group, so they form two halves
// that take turns, and every node syncs its disk twice as often.
//
// Other callers don't come back, and the wait would only delay those in the queue. So each wait
// in vain doubles the number of groups that go without one.
type gatherer struct {
	wanted   atomic.Int64  // length of the queue that ends the wait; 0 while nobody waits
	complete chan struct{} // gets a value from whoever resets wanted

	// Owned by the proposer.
	rest, nextRest int
}

// noteLength ends the wait if the queue is long enough.
func (g *gatherer) noteLength(queued int) {
	if wanted := g.wanted.Load(); wanted != 0 && int64(queued) >= wanted && g.wanted.CompareAndSwap(wanted, 0) {
		g.complete <- struct{}{}
	}
}

// await waits until queue has a proposal of each of the writers, but no longer than the last commit took.
func (g *gatherer) await(queue chan *proposal, writers int, commit time.Duration) {
	writers = min(writers, raftfix.MaxGroup)
	if writers < leastGathered || len(queue) >= writers {
		return
	}
	if g.rest > 0 {
		g.rest--
		return
	}
	limit := time.NewTimer(min(commit, maxGatherTime))
	defer limit.Stop()
	g.wanted.Store(int64(writers))
	g.noteLength(len(queue))
	select {
	case <-g.complete:
		g.nextRest /= 2
	case <-limit.C:
		if g.wanted.Swap(0) == 0 {
			<-g.complete
		}
		g.rest, g.nextRest = g.nextRest, min(2*g.nextRest+1, maxGatherRest)
	}
}
