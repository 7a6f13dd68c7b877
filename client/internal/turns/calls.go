// Package turns limits how many calls one client has under way, so that it doesn't bury a node under its own load.
// [Calls] is for short calls over plain HTTP, and [Puts] for the puts of registrations. Calls over a link need no
// turn, because a link has a fixed number of places.
package turns

import (
	"context"
	"sync"
	"time"
)

const (
	// usualCalls is how many requests a principal may have at once by default.
	usualCalls = 256
	// askLimitEvery is how often a client whose callers have to wait asks whether it may have more.
	askLimitEvery = time.Minute
)

// Calls limits the short calls of a client without links to as many as a node accepts.
type Calls struct {
	turns chan struct{} // has a value for each call, and for each turn above allowed

	mu      sync.Mutex // guards the fields below
	allowed int
	wanted  int // allowed falls to this as calls end
	asked   time.Time
}

// NewCalls returns the usual limit, which can grow to most.
func NewCalls(most int) *Calls {
	p := &Calls{turns: make(chan struct{}, most), allowed: usualCalls, wanted: usualCalls}
	for range cap(p.turns) - p.allowed {
		p.turns <- struct{}{}
	}
	return p
}

// Begin waits for a turn, which lasts for all tries of a call. Callers get theirs in order. Now and then, one that
// had to wait calls askLimit, which may raise the limit.
func (p *Calls) Begin(ctx context.Context, deadline time.Time, askLimit func() int) error {
	select {
	case p.turns <- struct{}{}:
		return nil // without a timer
	default:
	}
	select {
	case p.turns <- struct{}{}:
		p.widen(askLimit) // the question needs a turn, too
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(deadline)):
		return context.DeadlineExceeded
	}
}

// End gives a turn back.
func (p *Calls) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.allowed > p.wanted {
		p.allowed--
	} else {
		<-p.turns
	}
}

// widen allows as many calls as askLimit returns, unless it was asked lately.
func (p *Calls) widen(askLimit func() int) {
	p.mu.Lock()
	due := time.Since(p.asked) >= askLimitEvery
	if due {
		p.asked = time.Now()
	}
	p.mu.Unlock()
	if due {
		p.allow(askLimit())
	}
}

// NoteBusy returns to the usual limit, because a node has too many calls.
func (p *Calls) NoteBusy() { p.allow(usualCalls) }

func (p *Calls) allow(calls int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted, p.asked = max(calls, usualCalls), time.Now()
	for ; p.allowed < p.wanted; p.allowed++ {
		<-p.turns
	}
}
