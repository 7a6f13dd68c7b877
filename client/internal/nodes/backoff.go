package nodes

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// The pause between two patient tries at silent targets doubles from minPatientPause to MaxPatientPause. Jitter
// shortens it by up to half.
const (
	minPatientPause = time.Second
	MaxPatientPause = 5 * time.Second
)

// starvedAfter is how long following may go unserved before it sends no more than it does at rest. No election
// takes that long.
const starvedAfter = 15 * time.Second

// Response says what a response shows about a node.
type Response int

const (
	// Served means that the node has decided on a call, even if it has refused it.
	Served Response = iota
	// Unserved means that it is busy or has no leader.
	Unserved
	// Alive only means that it runs. Such a node has a status, and opens links.
	Alive
)

// Backoff paces the patient tries at silent targets, because each needs a new connection. A target is
// silent from a patient try that got no response until a node responds there. So the first failover has no pause,
// and an election is waited out on the connections that exist.
//
// A client is starved once no call has been served for starvedAfter since following failed. Then a target that
// responds without serving is silent too, and each pause is about as long as the time between two renewals.
type Backoff struct {
	chooser *Chooser
	active  atomic.Bool // following has failed since the last success, or a target is silent; spares each response the lock

	mu        sync.Mutex     // guards the fields below
	silent    []silentTarget // the one that was tried longest ago is first
	pause     time.Duration  // the last one, without jitter; 0 after a success
	jittered  time.Duration
	until     time.Time // when that ends
	admitted  Target    // whose try has begun it
	droppedAt time.Time // see NoteOverload
	droppedBy Target
	failedAt  time.Time // following's first failure since a call was served; zero without one
	quiet     context.Context
	responded context.CancelFunc // ends quiet when a silent target responds
}

type silentTarget struct {
	Target
	err *fault.Error // of its last try
	at  time.Time

	responds bool // but it doesn't serve
	dropped  bool // its node may have dropped the handshake, see NoteOverload
}

// hasHungUp reports whether the target has closed or refused a connection.
func (s silentTarget) hasHungUp() bool {
	return !s.responds && !errors.Is(s.err, context.DeadlineExceeded) && !errors.Is(s.err, fault.ErrSilent)
}

// isDown reports whether no node runs at the target, so that another try costs none any work.
func (s silentTarget) isDown() bool { return s.hasHungUp() && !s.dropped }

func newBackoff(c *Chooser) *Backoff {
	b := &Backoff{chooser: c}
	b.quiet, b.responded = context.WithCancel(context.Background())
	return b
}

// Admit returns nil if a patient try may go to t now. Otherwise the try fails like the last one there, unsent.
// The silent targets take turns.
func (b *Backoff) Admit(t Target) error {
	if !b.active.Load() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forgetRemoved()
	i := b.index(t)
	if i < 0 || b.chooser.IsKept(t) && !b.silent[i].responds { // that one needs no further dial
		return nil
	}
	last := b.silent[i]
	if i > 0 || time.Now().Before(b.until) {
		return &fault.Error{Err: last.err.Err, Final: last.err.Final}
	}
	b.silent = append(b.silent[1:], last)
	b.pause = min(max(2*b.pause, minPatientPause), MaxPatientPause)
	b.jittered = b.pause - rand.N(b.pause/2)
	if b.isStarvedLocked() && !b.allDown() {
		b.jittered = MaxPatientPause - rand.N(MaxPatientPause/5)
	}
	b.until, b.admitted = time.Now().Add(b.jittered), t
	return nil
}

// NoteSilence notes a patient try that has got no response.
func (b *Backoff) NoteSilence(t Target, err error) {
	unanswered, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noteFailure()
	wasSilent, now := b.remove(t), silentTarget{Target: t, err: unanswered, at: time.Now(), dropped: t == b.droppedBy && time.Since(b.droppedAt) < traffic.MaxLinger}
	b.silent = append(b.silent, now)
	switch {
	case !wasSilent:
	case errors.Is(err, context.DeadlineExceeded): // its handshake may still end during the pause
		b.until = later(b.until, time.Now().Add(b.jittered))
	case t == b.admitted && now.isDown() && b.isStarvedLocked() && !b.allDown(): // a dead node takes no turn from those that run
		b.until = time.Time{}
	}
}

// NoteUnserved notes a patient try whose response was Unserved, and said err.
func (b *Backoff) NoteUnserved(t Target, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noteFailure()
	if b.isStarvedLocked() {
		b.remove(t)
		b.silent = append(b.silent, silentTarget{Target: t, err: &fault.Error{Err: err}, at: time.Now(), responds: true})
	}
}

// NoteResponse notes that a node has responded at t, to any call.
func (b *Backoff) NoteResponse(t Target, r Response) {
	if !b.active.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch i := b.index(t); {
	case r == Served:
		b.pause, b.failedAt = 0, time.Time{}
	case i >= 0 && b.silent[i].isDown(): // it has just returned, and may have an election ahead
		b.failedAt = time.Time{}
	case b.isStarvedLocked() && (r == Unserved || i >= 0 && b.silent[i].responds): // no news
		return
	}
	wasSilent := b.remove(t)
	b.active.Store(len(b.silent) > 0 || b.pause > 0 || !b.failedAt.IsZero())
	if !wasSilent {
		return
	}
	if current := b.chooser.Current(); b.index(current) >= 0 { // tries that were skipped have moved on
		b.chooser.replaceCurrent(current, t)
	}
	b.responded()
	b.quiet, b.responded = context.WithCancel(context.Background())
}

// NoteOverload notes that the node at t has dropped a handshake after a long wait. If that keeps happening, a large fleet
// sends more of them than the nodes can serve.
func (b *Backoff) NoteOverload(t Target) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.droppedAt) < traffic.MaxLinger {
		b.until = time.Now().Add(MaxPatientPause + rand.N(MaxPatientPause))
	}
	b.droppedAt, b.droppedBy = time.Now(), t
}

// isAnotherDown reports whether another target than t has lately closed or refused a connection.
func (b *Backoff) isAnotherDown(t Target) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.silent, func(s silentTarget) bool {
		return s.Target != t && s.hasHungUp() && time.Since(s.at) < traffic.MaxLinger
	})
}

// IsStarved reports whether the client has not been served for so long that it sends no more than at rest.
func (b *Backoff) IsStarved() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.isStarvedLocked()
}

// AllSilent reports whether no target is known to respond.
func (b *Backoff) AllSilent() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.allSilentLocked()
}

// BeginPause returns a context that ends when a patient loop should try again. That is after usual, unless all
// targets are silent. Then it is at the end of the backoff, or as soon as a node responds to another call.
func (b *Backoff) BeginPause(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc) {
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

// Wait blocks for the pause of BeginPause.
func (b *Backoff) Wait(ctx context.Context, usual time.Duration) {
	paused, cancel := b.BeginPause(ctx, usual)
	defer cancel()
	<-paused.Done()
}

// The callers of the methods below hold b.mu.

func (b *Backoff) noteFailure() {
	if b.failedAt.IsZero() {
		b.failedAt = time.Now()
	}
	b.active.Store(true)
}

func (b *Backoff) isStarvedLocked() bool {
	return !b.failedAt.IsZero() && time.Since(b.failedAt) >= starvedAfter
}

func (b *Backoff) allDown() bool {
	return !slices.ContainsFunc(b.chooser.followable(), func(t Target) bool {
		i := b.index(t)
		return i < 0 || !b.silent[i].isDown()
	})
}

func (b *Backoff) allSilentLocked() bool {
	return !slices.ContainsFunc(b.chooser.followable(), func(t Target) bool { return b.index(t) < 0 })
}

// forgetRemoved forgets the targets that calls no longer go to. They would never take their turn.
func (b *Backoff) forgetRemoved() {
	targets := b.chooser.followable()
	b.silent = slices.DeleteFunc(b.silent, func(s silentTarget) bool { return !slices.Contains(targets, s.Target) })
}

func (b *Backoff) index(t Target) int {
	return slices.IndexFunc(b.silent, func(s silentTarget) bool { return s.Target == t })
}

func (b *Backoff) remove(t Target) (found bool) {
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
