package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Granted is the store's answer when it grants a lock.
type Granted = wire.Granted

// Lease is a lock that you hold. The client renews it in the background. Do the work under Context,
// and pass Fence to every write. All methods may be called from several goroutines.
//
//	renewal sent and answered               Context ends     Deadline
//	──┼───────────┼─────────────────────────────┼───────────────┼──
//	  │ a third   │ renew until it is answered  │     Grace     │
//
// The client counts the lease from the moment it sent the last renewal that was answered. The store
// counts from the moment it decided, which is later. So nobody else gets the lock before Deadline.
// The time that the machine is suspended counts, too.
type Lease struct {
	client    *Client
	granted   Granted
	ttl       time.Duration
	grace     time.Duration
	horizon   time.Duration // limits remaining, unless it is 0; see pace
	traffic   traffic.Kind  // urgent, or patient for a report
	isSlot    bool
	releaseID string // request ID of the release, the same for every call of Release

	ctx    context.Context
	cancel context.CancelCauseFunc

	mu        sync.Mutex    // guards the fields below
	lastSent  time.Time     // when the last answered request was sent; use sentAt to count from it
	remaining time.Duration // how long the lease lasted from then on, according to the answer
	lastCalls int           // how many of reportLastCalls have been used since then
	renewErr  error         // of the last renewal; nil if it succeeded
	timer     *time.Timer   // calls endIfExpired; nil while the renewer or renewTogether watches the time

	pause *backoff.ExponentialBackOff // between renewals that fail; owned by the renewal under way
}

// newLease returns the lease for an acquire that was sent at sent and answered with granted.
func newLease(ctx context.Context, c *Client, granted *Granted, sent time.Time, o LockOptions) *Lease {
	l := &Lease{
		client: c, granted: *granted, ttl: o.TTL, grace: o.Grace, traffic: traffic.Urgent, isSlot: o.Slots > 0, releaseID: newBriefID(),
		lastSent: sent, remaining: time.Duration(granted.RemainingMs) * time.Millisecond,
	}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	return l
}

// Context returns the context for the work under the lock. It ends, and the client stops renewing
// the lease,
//
//   - when the lease could not be renewed in time, before somebody else can get the lock
//   - at the next renewal after an operator has revoked the lock, or your right to it
//   - after LockOptions.MaxRuntime
//   - when you call Release
//   - when the context that you gave to Lock ends
//
// In the first three cases, context.Cause returns a [*LeaseLostError]. Stop the work then.
//
// A process cannot notice anything while it is paused. If the machine was suspended for too long,
// the context ends just after it wakes up, and somebody else may already have the lock. Only the
// fencing token stops a write in that moment.
func (l *Lease) Context() context.Context { return l.ctx }

// Resource returns the key or prefix that the lock covers.
func (l *Lease) Resource() string { return l.granted.Resource }

// Token returns the fencing token. Use it for writes to other stores. For writes to fencekv, use
// Fence.
func (l *Lease) Token() uint64 { return l.granted.Token }

// Fence returns an option that sends the fencing token with a write. Pass it to every write under
// the lock, so that the store refuses the write if somebody else got the lock in the meantime.
func (l *Lease) Fence() WriteOption { return Fence(l.granted.Token) }

// Granted returns the store's answer when it granted the lock.
func (l *Lease) Granted() Granted { return l.granted }

// Deadline returns the time until which nobody else can get the lock, unless an operator revokes it.
// Each successful renewal moves it forward.
func (l *Lease) Deadline() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sentAt().Add(l.remaining)
}

// Release gives the lock back, so that the next waiter gets it at once. Finish all writes first,
// because the store refuses the token afterwards. Release also ends Context, so call it with a
// context that is still alive, for example context.WithoutCancel(ctx).
//
// If Release fails, you can call it again. If you don't, the lock is free when the lease ends. A
// [NotHolderError] means that the lease had already ended.
func (l *Lease) Release(ctx context.Context) error {
	l.cancel(ErrReleased)
	_, err := l.client.release(ctx, l.granted.Resource, l.granted.LeaseID, l.releaseID)
	return err
}

// start makes sure that enough of the lease is left before the work begins.
//
// If the acquire had to wait, the lock was granted some time after the acquire was sent. The client
// counts from the sending, so the lease may seem to be nearly over. A renewal gives it a known end.
// It also writes a key that is pending, because it shows that the caller has not died while it waited.
// Without a wait, no renewal is needed.
func (l *Lease) start(ctx context.Context) error {
	received := time.Now()
	pause := l.newBackoff()
	for l.granted.KeyPending || received.After(l.renewAt()) {
		err := l.renewUntil(ctx, received.Add(l.ttl))
		if err == nil {
			l.granted.KeyPending = false
			break
		}
		over := leaseEnded(err) || time.Since(received) > l.ttl
		if over || !sleep(ctx, received.Add(l.ttl), pause.NextBackOff()) {
			return l.lostError(err)
		}
	}
	l.client.renewer.add(l)
	context.AfterFunc(l.ctx, func() {
		l.client.renewer.remove(l)
		l.endIfExpired()
	})
	return nil
}

// renewUntil limits a renewal that the end of Context can't, because the work has not begun.
func (l *Lease) renewUntil(ctx context.Context, end time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	return l.renew(ctx)
}

func (l *Lease) renewUnlessEnded() error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	return l.renew(l.ctx)
}

// scheduleRenewal gives the lease back to the renewer, after a renewal that ended with err.
func (l *Lease) scheduleRenewal(err error) {
	var pause time.Duration
	switch {
	case err == nil:
		l.pause = nil
	case leaseEnded(err):
		l.cancel(l.lostError(err))
	default:
		if l.pause == nil {
			l.pause = l.newBackoff()
		}
		pause = min(nextPause(l.pause, err), l.untilLastCall())
		if stay := l.untilLate(); stay > 0 && isBusy(err) {
			pause = min(pause+busyPause, stay)
		}
	}
	l.client.renewer.finish(l, pause)
}

// newBackoff returns the pauses between renewals that fail. They are short compared to the lease,
// so that there are many more tries before it ends.
func (l *Lease) newBackoff() *backoff.ExponentialBackOff {
	return newBackoff(min(l.ttl/50, 100*time.Millisecond), min(l.ttl/20, time.Second))
}

// nextPause returns the pause after a renewal that has failed with err. It doesn't grow while the budget holds
// renewals back, because the node may respond at any moment.
func nextPause(pause *backoff.ExponentialBackOff, err error) time.Duration {
	if errors.Is(err, fault.ErrSlow) {
		pause.Reset()
	}
	return pause.NextBackOff()
}

// renew sends one renewal, and copies of it if the response is late.
//
// The lease is over only if leaseEnded is true for the error. After any other error, for example a
// lost answer, the renewal may have succeeded or not.
func (l *Lease) renew(ctx context.Context) error {
	node, _ := l.client.nodes.Next(l.routing(), nil)
	return l.hedge(ctx, node, nil, time.Now(), func() error { return l.renewAtNode(ctx, node) })
}

// renewAtNode makes one try. Each has a new request ID, because the answer to a repeated request
// would name the old end of the lease.
func (l *Lease) renewAtNode(ctx context.Context, node nodes.Target) error {
	op := newCompact(&link.Call{Op: link.Renew, Key: l.granted.Resource, LeaseID: l.granted.LeaseID})
	op.WithRequestID, op.RequestID, op.traffic, op.hedged = true, NewRequestID(), l.nextTraffic(), true
	a, err := l.client.try(ctx, &op, node)
	return l.noteRenewal(node, a, err)
}

// noteRenewal notes how a renewal that was sent to node has ended, and recycles a.
func (l *Lease) noteRenewal(node nodes.Target, a *Answer, err error) error {
	defer a.recycle()
	var remainingMs int64
	if err == nil {
		remainingMs, err = decodeRemainingMs(a)
	}
	ownFault := errors.Is(err, fault.ErrPaused) || l.ctx.Err() != nil // a report's new lease cancels the old one's renewal
	waits := isBusy(err) && l.stayAt(node) > 0
	if err != nil && !leaseEnded(err) && !ownFault && !waits {
		l.client.nodes.SwitchFrom(node, err)
	}
	if err == nil && l.traffic == traffic.Patient {
		l.client.ways.KeepStandby(node, l.client.AuthToken())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewErr = err
	if err == nil && !a.Sent.Before(l.lastSent) { // a later copy may have overtaken this one
		l.lastSent, l.remaining = a.Sent, time.Duration(remainingMs)*time.Millisecond
		l.lastCalls = 0
		if l.horizon > 0 {
			l.remaining = min(l.remaining, l.horizon)
		}
	}
	return err
}

func decodeRemainingMs(a *Answer) (int64, error) {
	if a.compact != nil {
		return a.compact.Result.RemainingMs, nil
	}
	renewed, err := decodeAnswer[wire.Renewed](a)
	if err != nil {
		return 0, err
	}
	return renewed.RemainingMs, nil
}

// leaseEnded reports whether err is the store's answer that the lease is over, or that the caller may not
// renew it. The client has read its credential again before that.
func leaseEnded(err error) bool {
	code := CodeOf(err)
	return code == wire.CodeNotHolder || code == wire.CodeUnauthenticated || code == wire.CodeForbidden
}

// sentAt returns when the last answered request was sent. It adds the time that the machine was
// suspended since then: of the monotonic clock and the wall clock, it uses the one that has
// advanced more. The caller must hold l.mu.
//
// The monotonic clock and all timers stop while the machine is suspended. The wall clock continues.
// If a VM was paused, its wall clock is corrected when it runs again.
//
// Setting the wall clock forward looks like a suspend. A small step does no harm: the next renewal
// comes early, and its answer starts the count again. A step past the end of the lease ends
// Context, although the lock may still be held. Asking the store first would be wrong, because the
// work would continue until the answer arrives. Setting the wall clock back changes nothing.
func (l *Lease) sentAt() time.Time {
	now := time.Now()
	return now.Add(-l.elapsed(now))
}

func (l *Lease) elapsed(now time.Time) time.Duration {
	wall := l.client.wallTime
	return max(now.Sub(l.lastSent), wall(now).Sub(wall(l.lastSent)))
}

// endsWithin reports whether Context ends at most d after now, if no renewal succeeds.
func (l *Lease) endsWithin(now time.Time, d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.elapsed(now)+d >= l.remaining-l.grace
}

// renewAt returns when to send the next renewal.
func (l *Lease) renewAt() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sentAt().Add(l.renewAfter())
}

// A lease of minSurvivingTTL or more must outlast an election, even one with a second vote.
const minSurvivingTTL, electionTime = 5 * time.Second, 2500 * time.Millisecond

// renewAfter returns a third of the lease, or down to a sixth if a long grace would otherwise leave no time
// for an election. The caller must hold l.mu.
func (l *Lease) renewAfter() time.Duration {
	if l.ttl < minSurvivingTTL {
		return l.remaining / 3
	}
	return min(l.remaining/3, max(l.remaining/6, l.remaining-l.grace-electionTime))
}

// rest stops the timer of a lease that was just granted or renewed. It returns when the renewer must
// look at the lease again. The runtime scans all timers often, so each one costs processor time.
func (l *Lease) rest() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopTimer()
	return l.sentAt().Add(min(l.renewAfter(), l.remaining-l.grace))
}

func (l *Lease) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// contextEnd returns when Context ends if no renewal succeeds. The caller must hold l.mu.
func (l *Lease) contextEnd() time.Time { return l.sentAt().Add(l.remaining - l.grace) }

// endIfExpired ends Context if the lease is about to end, and otherwise sets the timer to check
// again. It does not wait for a renewal that is under way, because that may hang.
func (l *Lease) endIfExpired() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopTimer()
	if l.ctx.Err() != nil {
		return
	}
	if left := time.Until(l.contextEnd()); left > 0 {
		l.timer = time.AfterFunc(left, l.endIfExpired)
		return
	}
	err := errors.New("no renewal was confirmed in time")
	switch {
	case time.Since(l.lastSent) < l.remaining-l.grace: // the monotonic clock says that there is time left
		err = errors.New("the machine was suspended, or its clock was set forward, past the expiry of the lease")
	case l.renewErr != nil:
		err = fmt.Errorf("%w; the last one failed: %w", err, l.renewErr)
	}
	l.cancel(l.lostError(err))
}

// lostError returns the cause with which Context ends when the lease is lost.
func (l *Lease) lostError(err error) error {
	return &LeaseLostError{Resource: l.granted.Resource, Token: l.granted.Token, Err: err}
}
