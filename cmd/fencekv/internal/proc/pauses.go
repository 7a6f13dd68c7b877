package proc

import (
	"context"
	"sync"
	"time"
)

// Pauses notices that this process did not run for a while, as after Ctrl-Z, SIGSTOP or docker pause.
// It watches the clock, because SIGCONT may arrive after the effects of the pause, or never.
type Pauses struct {
	shortest time.Duration

	mu     sync.Mutex    // guards the fields below
	looked time.Time     // when the process last read the clock
	length time.Duration // of the latest pause
	ended  time.Time
}

// WatchPauses notices pauses that last at least shortest, until ctx ends.
func WatchPauses(ctx context.Context, shortest time.Duration) *Pauses {
	p := &Pauses{shortest: shortest, looked: time.Now()}
	go func() {
		for ticks := time.Tick(min(shortest/4, time.Second)); ; {
			select {
			case <-ticks:
				p.Latest()
			case <-ctx.Done():
				return
			}
		}
	}()
	return p
}

// Latest returns about how long the latest pause was, and when it ended. Both are zero without one.
func (p *Pauses) Latest() (length time.Duration, ended time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if gap := now.Sub(p.looked); gap >= p.shortest {
		p.length, p.ended = gap, now
	}
	p.looked = now
	return p.length, p.ended
}
