package turns

import (
	"context"
	"sync"
	"time"
)

const (
	minPutting, maxPutting = 2, 128
	maxStretch             = 4
)

// Puts limits the puts of a client's registrations that are under way. After an outage all are due. If they
// ran out of time behind each other and were all sent again, a busy store would never recover. So a fault
// leaves only a few turns, and each response of the store adds one.
type Puts struct {
	free chan struct{} // has a value for each turn that nobody uses

	mu           sync.Mutex // guards the fields below
	turns, limit int        // turns above the limit end when they are given back

	// stretch multiplies the time that a put gets. It doubles after one without a response, because the line or the
	// store may just be slow. After the longest it starts over, because the store may also be out of reach.
	stretch time.Duration
}

// NewPuts returns a limit that begins with few turns.
func NewPuts() *Puts {
	t := &Puts{free: make(chan struct{}, maxPutting), stretch: 1}
	t.setLimit(minPutting)
	return t
}

// Outcome says how a put has ended.
type Outcome int

const (
	Stored   Outcome = iota // it has succeeded
	Refused                 // the store has decided against it
	TimedOut                // it has got no response in its time
	Failed                  // for any other reason
)

// Do waits for a turn, and calls put with at least the time least. It fails only if ctx ends before that.
func (t *Puts) Do(ctx context.Context, least time.Duration, put func(patience time.Duration) Outcome) error {
	select {
	case <-t.free:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	t.mu.Lock()
	stretch, began := t.stretch, time.Now()
	t.mu.Unlock()

	outcome := put(stretch * least)

	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case outcome == TimedOut && stretch < maxStretch:
		t.stretch = 2 * stretch
	case outcome != Stored || time.Since(began) < least/2:
		t.stretch = 1
	}
	t.turns--
	if outcome == Stored || outcome == Refused {
		t.setLimit(min(t.limit+1, maxPutting))
	} else {
		t.setLimit(minPutting)
	}
	return nil
}

// setLimit adds or removes free turns. The caller holds t.mu.
func (t *Puts) setLimit(limit int) {
	for t.limit = limit; t.turns < limit; t.turns++ {
		t.free <- struct{}{}
	}
	for ; t.turns > limit; t.turns-- {
		select {
		case <-t.free:
		default:
			return
		}
	}
}
