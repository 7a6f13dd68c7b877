package cluster

import (
	"slices"
	"sync"
	"time"
)

// recentSeconds is how far LogWrites looks back. It is longer than proofAge, so a node that was just
// found ready has a write to show, even in an idle cluster.
const recentSeconds = 30

// LogWrites says how long a node's log writes took in the last 30 seconds, including their fsync.
type LogWrites struct {
	Count int64
	// Typical is the mean of the median second. A slow disk completes few writes, so one good second
	// would outweigh many bad ones in a median of all writes.
	Typical time.Duration
	Slowest time.Duration
}

// recentWrites collects LogWrites. Unlike a histogram it forgets, so one look shows how the disk is now.
type recentWrites struct {
	elapsed func() time.Duration

	mu      sync.Mutex // guards seconds
	seconds [recentSeconds]secondOfWrites
}

type secondOfWrites struct {
	second, count  int64
	total, slowest time.Duration
}

func (r *recentWrites) add(took time.Duration) {
	now := int64(r.elapsed() / time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.seconds[uint64(now)%recentSeconds]
	if s.second != now {
		*s = secondOfWrites{second: now}
	}
	s.count++
	s.total += took
	s.slowest = max(s.slowest, took)
}

func (r *recentWrites) summary() (w LogWrites) {
	now := int64(r.elapsed() / time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	means := make([]time.Duration, 0, recentSeconds)
	for _, s := range r.seconds {
		if s.count > 0 && now-s.second < recentSeconds {
			w.Count += s.count
			w.Slowest = max(w.Slowest, s.slowest)
			means = append(means, s.total/time.Duration(s.count))
		}
	}
	if len(means) > 0 {
		slices.Sort(means)
		w.Typical = means[len(means)/2]
	}
	return w
}
