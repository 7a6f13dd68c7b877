package admit

import (
	"context"
	"sync"
	"time"
)

// Pace is how fast events may follow each other.
type Pace struct {
	Interval time.Duration // between two events
	Burst    time.Duration // how much unused time later events may make up for
	MaxDelay time.Duration // an event that would wait longer is refused; 0 for no limit
}

// Pacer spreads events over time. The zero value is ready. Its owner guards it.
//
// It is not a rate.Limiter of golang.org/x/time, for two reasons. That can't refuse an event that would
// wait too long unless it also does the waiting, and a link must not wait. And its burst is a whole
// number of events, while a principal with 2 writes a second may be ahead by a fifth of one.
type Pacer struct {
	due time.Time // of the next event
}

// Reserve returns how long to delay an event that is ready now. If that is above pace.MaxDelay, it
// returns false, and the event doesn't count.
func (p *Pacer) Reserve(pace Pace, now time.Time) (delay time.Duration, ok bool) {
	if earliest := now.Add(-pace.Burst); p.due.Before(earliest) {
		p.due = earliest
	}
	delay = max(0, p.due.Sub(now))
	if pace.MaxDelay > 0 && delay > pace.MaxDelay {
		return 0, false
	}
	p.due = p.due.Add(pace.Interval)
	return delay, true
}

// pacers has a Pacer for each principal.
type pacers struct {
	mu sync.Mutex // guards of
	of map[string]Pacer
}

func (p *pacers) reserve(principal string, pace Pace, now time.Time) (delay time.Duration, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil || len(p.of) >= maxCounted {
		p.of = make(map[string]Pacer) // forgets principals that no longer exist
	}
	own := p.of[principal]
	delay, ok = own.Reserve(pace, now)
	p.of[principal] = own
	return delay, ok
}

// Sleep waits for d, or until ctx ends. Then it returns why.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
