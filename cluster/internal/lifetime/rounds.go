package lifetime

import (
	"context"
	"sync"
	"time"
)

// Rounds lets callers share a check. A caller joins the next round, never the current one: what a
// check found out before the call proves nothing to the caller.
type Rounds struct {
	calls  *Deadlines
	pace   *Pace
	check  func() error
	failed func(error) error // makes the *Error of a caller whose check failed, or who gave up
	wake   chan struct{}     // holds one

	overlapping chan struct{} // has a value for each round on another goroutine

	// Guarded by mu.
	mu   sync.Mutex
	next []*roundCall
	busy bool // run is at work
}

// StartRounds runs checks for the callers that come, until the node has stopped. They overlap as pace says,
// which learns from them.
func StartRounds(life *Lifetime, pace *Pace, check func() error, failed func(error) error) *Rounds {
	r := &Rounds{
		calls: life.Calls, pace: pace, check: check, failed: failed,
		wake: make(chan struct{}, 1), overlapping: make(chan struct{}, MaxOverlap),
	}
	go func() {
		for {
			select {
			case <-r.wake:
				r.run()
			case <-life.Done:
				return
			}
		}
	}()
	return r
}

// roundCall is a caller that waits for a round.
type roundCall struct {
	Deadline
	rounds *Rounds
	done   func(error)
	slot   int // in Rounds.next, until its round begins; guarded by Rounds.mu
}

// Start calls done with the result of a check that begins after the call.
func (r *Rounds) Start(deadline time.Time, done func(error)) Call {
	c := &roundCall{rounds: r, done: done}
	r.mu.Lock()
	c.slot = len(r.next)
	r.next = append(r.next, c)
	idle := !r.busy
	r.busy = true
	r.mu.Unlock()
	r.calls.Add(&c.Deadline, c, deadline)
	if idle {
		r.wake <- struct{}{}
	}
	return c
}

// Join is start for a caller that waits.
func (r *Rounds) Join(ctx context.Context) error {
	_, err := AwaitCall(ctx, func(done func(struct{}, error)) Call {
		return r.Start(time.Time{}, func(err error) { done(struct{}{}, err) })
	})
	return err
}

// run runs rounds until nobody waits.
func (r *Rounds) run() {
	var current []*roundCall
	for {
		r.mu.Lock()
		current, r.next = r.next, current[:0]
		r.busy = len(current) > 0
		r.mu.Unlock()
		if len(current) == 0 {
			return
		}
		if !r.pace.Overlaps() {
			r.runRound(current)
			continue
		}
		r.overlapping <- struct{}{}
		go func(calls []*roundCall) {
			r.runRound(calls)
			<-r.overlapping
		}(current)
		current = nil
		time.Sleep(r.pace.Gap(len(r.overlapping)))
	}
}

func (r *Rounds) runRound(calls []*roundCall) {
	began := time.Now()
	err := r.check()
	if err == nil {
		r.pace.Note(time.Since(began))
	}
	for _, c := range calls {
		c.finish(err)
	}
	clear(calls)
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
	if !c.rounds.calls.Finish(&c.Deadline) {
		return
	}
	if err != nil {
		err = c.rounds.failed(err)
	}
	c.done(err)
}
