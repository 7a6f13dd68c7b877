package fault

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

// ErrPaused is a timeout that says nothing about the node.
var ErrPaused = fmt.Errorf("%w while this process was paused", context.DeadlineExceeded)

// Overslept reports whether the process was paused when a timer was due. Call it when the timer has fired.
func Overslept(due time.Time) bool { return time.Since(due) >= minPause }

// TimeoutAt returns the error for a deadline that has just been noticed.
func TimeoutAt(deadline time.Time) error {
	if Overslept(deadline) {
		return ErrPaused
	}
	return context.DeadlineExceeded
}

// BlamePause returns ErrPaused if err comes from a deadline of ctx that has passed during a pause, or else err.
func BlamePause(ctx context.Context, err error) error {
	if deadline, ok := ctx.Deadline(); ok && errors.Is(err, context.DeadlineExceeded) && Overslept(deadline) {
		return ErrPaused
	}
	return err
}

// SilenceTimer is a timer of time.AfterFunc that waits one more second if its time ran out during a pause.
type SilenceTimer struct {
	mu    sync.Mutex // guards the fields below
	timer *time.Timer
	due   time.Time // zero while it is stopped
	extra bool      // it is in that second
}

// NewSilenceTimer returns a timer that calls expire after d.
func NewSilenceTimer(d time.Duration, expire func()) *SilenceTimer {
	t := &SilenceTimer{due: time.Now().Add(d)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		switch {
		case t.due.IsZero() || time.Now().Before(t.due): // Stop or Reset came first
		case !t.extra && Overslept(t.due):
			t.extra = true
			t.timer.Reset(time.Second)
		default:
			expire()
		}
	})
	return t
}

// Reset begins the wait again.
func (t *SilenceTimer) Reset(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due, t.extra = time.Now().Add(d), false
	t.timer.Reset(d)
}

// Stop ends the wait.
func (t *SilenceTimer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.due = time.Time{}
	t.timer.Stop()
}

// Await waits for ready. It uses a timer, so it is only for the rare call that can't be sent at once.
func Await(ctx context.Context, ready <-chan struct{}, deadline time.Time) error {
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return BlamePause(ctx, ctx.Err())
	case <-time.After(time.Until(deadline)):
		return TimeoutAt(deadline)
	}
}
