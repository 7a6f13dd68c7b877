package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// This file tells a pause of this process from a silent node. After SIGSTOP or a stall of the machine, timers
// fire before anybody has read the responses that arrived meanwhile.

// minPause is how late a timer must fire to show a pause.
const minPause = 250 * time.Millisecond

// errPaused is a timeout that says nothing about the node.
var errPaused = fmt.Errorf("%w while this process was paused", context.DeadlineExceeded)

// overslept reports whether the process was paused when a timer was due. Call it when the timer has fired.
func overslept(due time.Time) bool { return time.Since(due) >= minPause }

// timeoutAt returns the error for a deadline that has just been noticed.
func timeoutAt(deadline time.Time) error {
	if overslept(deadline) {
		return errPaused
	}
	return context.DeadlineExceeded
}

// blamePause returns errPaused if err comes from a deadline of ctx that has passed during a pause, or else err.
func blamePause(ctx context.Context, err error) error {
	if deadline, ok := ctx.Deadline(); ok && errors.Is(err, context.DeadlineExceeded) && overslept(deadline) {
		return errPaused
	}
	return err
}

// silenceTimer is a timer of time.AfterFunc that waits one more second if its time ran out during a pause.
type silenceTimer struct {
	mu    sync.Mutex // guards the fields below
	timer *time.Timer
	due   time.Time // zero while it is stopped
	extra bool      // it is in that second
}

func newSilenceTimer(d time.Duration, expire func()) *silenceTimer {
	t := &silenceTimer{due: time.Now().Add(d)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		switch {
		case t.due.IsZero() || time.Now().Before(t.due): // Stop or Reset came first
		case !t.extra && overslept(t.due):
			t.extra = true
			t.timer.Reset(time.Second)
		default:
			expire()
		}
	})
	return t
}

func (t *silenceTimer) Reset(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due, t.extra = time.Now().Add(d), false
	t.timer.Reset(d)
}

func (t *silenceTimer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = time.Time{}
	t.timer.Stop()
}
