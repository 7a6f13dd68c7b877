package cluster

import (
	"math"
	"sync/atomic"
	"time"
)

// UnknownAge is the age of a node that has not been current since it started. Its state may be from
// any time.
const UnknownAge time.Duration = math.MaxInt64

// confirmEvery is how old a node lets its state become before it confirms that it is current.
const confirmEvery = 200 * time.Millisecond

// freshness knows when this node last had applied everything that was committed.
//
// Heartbeats can't tell: they also reach a follower that stores no entries. Neither can leadership,
// because a leader that was paused does not know that it was replaced. Only a linearizable read proves
// it, for the moment at which the read began.
type freshness struct {
	current atomic.Pointer[time.Time] // nil until the first proof
}

// note records that this node has applied everything that was committed at the given time.
func (f *freshness) note(at time.Time) {
	for {
		known := f.current.Load()
		if known != nil && !at.After(*known) || f.current.CompareAndSwap(known, &at) {
			return
		}
	}
}

// age does what Node.Age promises.
func (f *freshness) age() time.Duration {
	if at := f.current.Load(); at != nil {
		return time.Since(*at)
	}
	return UnknownAge
}

// confirmRegularly reads whenever nobody else has for a while, until the node stops. A read writes
// nothing to the log. It does not join the rounds of a follower's readers, who would have to wait for it.
func (r *reader) confirmRegularly() {
	for {
		wait := confirmEvery - r.fresh.age()
		if wait <= 0 {
			wait = 0
			if r.followLeader() != nil {
				wait = confirmEvery
			}
		}
		if !r.life.Pause(wait) {
			return
		}
	}
}
