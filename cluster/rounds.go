package cluster

import (
	"context"
	"sync"
	"time"
)

// rounds lets callers share a check. A caller joins the next round, never the current one: what a
// check found out before the call proves nothing to the caller.
type rounds struct {
	calls  *deadlines
	check  func() error
	failed func(error) error // makes the *Error of a caller whose check failed, or who gave up
	wake   chan struct{}     // holds one

	// Guarded by mu.
	mu   sync.Mutex
	next []*roundCall
	busy bool // a round is under way
}

// startRounds runs checks for the callers that come, until the node has stopped.
func startRounds(life *lifetime, check func() error, failed func(error) error) *rounds {
	r := &rounds{calls: life.calls, check: check, failed: failed, wake: make(chan struct{}, 1)}
	go func() {
		for {
			select {
			case <-r.wake:
				r.run()
			case <-life.done:
				return
			}
		}
	}()
	return r
}

// roundCall is a caller that waits for a round.
type roundCall struct {
	deadline
	rounds *rounds
	done   func(error)
	slot   int // in rounds.next, until its round begins; guarded by rounds.mu
}

// start calls done with the result of a check that begins after the call.
func (r *rounds) start(deadline time.Time, done func(error)) Call {
	c := &roundCall{rounds: r, done: done}
	r.mu.Lock()
	c.slot = len(r.next)
	r.next = append(r.next, c)
	idle := !r.busy
	r.busy = true
	r.mu.Unlock()
	r.calls.add(&c.deadline, c, deadline)
	if idle {
		r.wake <- struct{}{}
	}
	return c
}

// join is start for a caller that waits.
func (r *rounds) join(ctx context.Context) error {
	_, err := awaitCall(ctx, func(done func(struct{}, error)) Call {
		return r.start(time.Time{}, func(err error) { done(struct{}{}, err) })
	})
	return err
}

// run runs rounds until nobody waits.
func (r *rounds) run() {
	var current []*roundCall
	for {
		r.mu.Lock()
		current, r.next = r.next, current[:0]
		r.busy = len(current) > 0
		r.mu.Unlock()
		if len(current) == 0 {
			return
		}
		err := r.check()
		for _, c := range current {
			c.finish(err)
		}
		clear(current)
	}
}

// Withdraw implements Call. The caller leaves the next round, so that callers don't pile up behind
// a check that hangs.
func (c *roundCall) Withdraw(reason error) {
	r := c.rounds
	r.mu.Lock()
	if last := len(r.next) - 1; c.slot <= last && r.next[c.slot] == c {
		r.next[c.slot] = r.next[last]
		r.next[c.slot].slot = c.slot
		r.next[last] = nil
		r.next = r.next[:last]
	}
	r.mu.Unlock()
	if reason == nil { // must not look like a check that passed
		reason = context.Canceled
	}
	c.finish(reason)
}

func (c *roundCall) finish(err error) {
	if !c.rounds.calls.finish(&c.deadline) {
		return
	}
	if err != nil {
		err = c.rounds.failed(err)
	}
	c.done(err)
}
