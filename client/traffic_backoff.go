package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The pause between two patient tries at silent targets doubles from the first of these to the second. Jitter
// shortens it by up to half.
const minPatientPause, maxPatientPause = time.Second, 5 * time.Second

// patientBackoff paces the patient tries at silent targets, because each needs a new connection. A target is
// silent from a patient try that got no response until a node responds there. So the first failover has no pause,
// and an election is waited out on the connections that exist.
type patientBackoff struct {
	endpoints *endpoints
	active    atomic.Bool // there is a silent target or a pause; spares each response the lock

	mu        sync.Mutex     // guards the fields below
	silent    []silentTarget // the one that was tried longest ago is first
	pause     time.Duration  // the last one, without jitter; 0 after a success
	jittered  time.Duration
	until     time.Time // when that ends
	droppedAt time.Time // see noteOverload
	quiet     context.Context
	responded context.CancelFunc // ends quiet when a silent target responds
}

type silentTarget struct {
	target
	err *tryError // of its last try
	at  time.Time
}

func newPatientBackoff(e *endpoints) *patientBackoff {
	b := &patientBackoff{endpoints: e}
	b.quiet, b.responded = context.WithCancel(context.Background())
	return b
}

// admit returns nil if a patient try may go to t now. Otherwise the try fails like the last one there, unsent.
// The silent targets take turns.
func (b *patientBackoff) admit(t target) error {
	if !b.active.Load() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forgetRemoved()
	i := b.index(t)
	if i < 0 || b.endpoints.isKept(t) { // that one needs no further dial
		return nil
	}
	last := b.silent[i]
	if i > 0 || time.Now().Before(b.until) {
		return &tryError{err: last.err.err, final: last.err.final}
	}
	b.silent = append(b.silent[1:], last)
	b.pause = min(max(2*b.pause, minPatientPause), maxPatientPause)
	b.jittered = b.pause - rand.N(b.pause/2)
	b.until = time.Now().Add(b.jittered)
	return nil
}

// noteSilence notes a patient try that has got no response.
func (b *patientBackoff) noteSilence(t target, err error) {
	unanswered, ok := errors.AsType[*tryError](err)
	if !ok {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.remove(t) && errors.Is(err, context.DeadlineExceeded) { // its handshake may still end during the pause
		b.until = later(b.until, time.Now().Add(b.jittered))
	}
	b.silent = append(b.silent, silentTarget{t, unanswered, time.Now()})
	b.active.Store(true)
}

// noteResponse notes that a node has responded at t, to any call. served is false if it is busy or has no leader.
func (b *patientBackoff) noteResponse(t target, served bool) {
	if !b.active.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if served {
		b.pause = 0
	}
	wasSilent := b.remove(t)
	b.active.Store(len(b.silent) > 0 || b.pause > 0)
	if !wasSilent {
		return
	}
	if current := b.endpoints.currentListed(); b.index(current) >= 0 { // tries that were skipped have moved on
		b.endpoints.replaceCurrent(current, t)
	}
	b.responded()
	b.quiet, b.responded = context.WithCancel(context.Background())
}

// noteOverload notes that a node has dropped a handshake after a long wait. If that keeps happening, a large fleet
// sends more of them than the nodes can serve.
func (b *patientBackoff) noteOverload() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.droppedAt) < maxLinger {
		b.until = time.Now().Add(maxPatientPause + rand.N(maxPatientPause))
	}
	b.droppedAt = time.Now()
}

// isAnotherDown reports whether another target than t has lately closed or refused a connection.
func (b *patientBackoff) isAnotherDown(t target) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.silent, func(s silentTarget) bool {
		timedOut := errors.Is(s.err, context.DeadlineExceeded) || errors.Is(s.err, errSilent)
		return s.target != t && !timedOut && time.Since(s.at) < maxLinger
	})
}

// allSilent reports whether no target is known to respond.
func (b *patientBackoff) allSilent() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.allSilentLocked()
}

// beginPause returns a context that ends when a patient loop should try again. That is after usual, unless all
// targets are silent. Then it is at the end of the backoff, or as soon as a node responds to another call.
func (b *patientBackoff) beginPause(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.allSilentLocked() {
		return context.WithTimeout(ctx, usual)
	}
	const least = 50 * time.Millisecond // a single try may be skipped although the backoff is over
	paused, cancel := context.WithTimeout(ctx, max(time.Until(b.until), least))
	stop := context.AfterFunc(b.quiet, cancel)
	return paused, func() {
		stop()
		cancel()
	}
}

// wait makes such a pause.
func (b *patientBackoff) wait(ctx context.Context, usual time.Duration) {
	paused, cancel := b.beginPause(ctx, usual)
	defer cancel()
	<-paused.Done()
}

// The callers of the methods below hold b.mu.

func (b *patientBackoff) allSilentLocked() bool {
	return !slices.ContainsFunc(b.endpoints.followable(), func(t target) bool { return b.index(t) < 0 })
}

// forgetRemoved forgets the targets that calls no longer go to. They would never take their turn.
func (b *patientBackoff) forgetRemoved() {
	targets := b.endpoints.followable()
	b.silent = slices.DeleteFunc(b.silent, func(s silentTarget) bool { return !slices.Contains(targets, s.target) })
}

func (b *patientBackoff) index(t target) int {
	return slices.IndexFunc(b.silent, func(s silentTarget) bool { return s.target == t })
}

func (b *patientBackoff) remove(t target) (found bool) {
	i := b.index(t)
	if i >= 0 {
		b.silent = slices.Delete(b.silent, i, i+1)
	}
	return i >= 0
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
