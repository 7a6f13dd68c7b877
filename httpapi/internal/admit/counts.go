package admit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// countUpTo adds one to count and reports true, unless that would exceed most. A refused caller
// never shows in count, where it would keep out one with a higher limit.
func countUpTo(count *atomic.Int64, most int64) bool {
	for now := count.Load(); now < most; now = count.Load() {
		if count.CompareAndSwap(now, now+1) {
			return true
		}
	}
	return false
}

// inUse counts what callers use at the moment. It remembers only those who use something.
type inUse[K comparable] struct {
	mu     sync.Mutex // guards counts
	counts map[K]int64
}

// add changes a count, and returns it.
func (u *inUse[K]) add(caller K, change int64) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.counts == nil {
		u.counts = make(map[K]int64)
	}
	count := u.counts[caller] + change
	if u.counts[caller] = count; count == 0 {
		delete(u.counts, caller)
	}
	return count
}

// perSecond counts what callers have done in the current second.
type perSecond[K comparable] struct {
	mu     sync.Mutex // guards the fields below
	second int64      // Unix time
	counts map[K]int64
}

// maxCounted has room for all principals.
const maxCounted = fsm.MaxPrincipals

// add counts one more, and returns how many there are in this second. If there are too many callers to
// remember, the rest of them share a count.
func (p *perSecond[K]) add(caller K, now time.Time) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if second := now.Unix(); p.counts == nil || second != p.second {
		p.second, p.counts = second, make(map[K]int64)
	}
	if _, known := p.counts[caller]; !known && len(p.counts) >= maxCounted {
		caller = *new(K)
	}
	p.counts[caller]++
	return p.counts[caller]
}
