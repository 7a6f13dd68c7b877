package lifetime

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxOverlap is how many rounds, or groups of writes, may be under way at once.
	MaxOverlap = 64

	// longLine is the round trip from which on they overlap. On a shorter line the processor is the limit, and one at a
	// time makes them larger (hashicorp/raft#541).
	longLine = time.Millisecond

	// A round trip is remembered for one to two of these.
	paceMemory = 10 * time.Second
)

// Pace knows the round trip to other nodes, and decides from it whether a round may begin before the last has ended.
// It affects only speed. The zero value, and nil, let nothing overlap.
type Pace struct {
	roundTrip atomic.Int64

	// Guarded by mu.
	mu              sync.Mutex
	since           time.Time
	current, before time.Duration // the shortest round since then, and in the period before
}

// Note notes how long a round has taken. The shortest one counts, because the others have also waited for a processor.
func (p *Pace) Note(took time.Duration) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if age := time.Since(p.since); age > 2*paceMemory {
		p.since, p.current, p.before = time.Now(), took, took
	} else if age > paceMemory {
		p.since, p.current, p.before = time.Now(), took, p.current
	}
	p.current = min(p.current, took)
	p.roundTrip.Store(int64(min(p.current, p.before)))
}

// RoundTrip returns the time of the shortest recent round.
func (p *Pace) RoundTrip() time.Duration { return time.Duration(p.roundTrip.Load()) }

// Overlaps reports whether the line is so long that rounds should overlap.
func (p *Pace) Overlaps() bool { return p != nil && p.RoundTrip() >= longLine }

// Gap returns the time from one round to the next, if so many are under way. A few callers hardly wait. With many, the
// rounds spread evenly over the round trip. A limit on their number alone would be used up in a burst.
func (p *Pace) Gap(underWay int) time.Duration {
	const steady = 16 // rounds under load. Twice as many cost a fifth more processor time, and raise the p99
	return p.RoundTrip() * time.Duration(underWay*underWay) / (steady * steady * steady)
}
