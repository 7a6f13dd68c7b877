package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/turns"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// run puts the key until it is listed with the newest value, or the registration is closed.
func (r *Registration) run() {
	retries := newPutRetries(r.pace)
	for r.hasWork() {
		value, err := r.putInTurn()
		if err == nil {
			retries = newPutRetries(r.pace)
			continue
		}
		if retries.isNews(err) && r.onError != nil {
			r.notices.Do(func() {
				if r.open.Err() == nil {
					r.onError(err)
				}
			})
		}
		paused, cancel := r.beginPause(retries.pauseAfter(err))
		_ = r.await(paused, func() bool { return r.value != value && !refusesEveryValue(err) }) // or the pause is over
		cancel()
	}
}

// beginPause returns a context that ends when the next put is due.
func (r *Registration) beginPause(usual time.Duration) (context.Context, context.CancelFunc) {
	if r.pace.traffic == traffic.Patient && r.isCutOff() {
		return r.client.nodes.Backoff.BeginPause(r.open, usual)
	}
	return context.WithTimeout(r.open, usual)
}

// hasWork reports whether run must continue. If not, the next edit may start it again.
func (r *Registration) hasWork() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = r.needsPut()
	return r.running
}

// putInTurn is putNewest within the client's limit for puts.
func (r *Registration) putInTurn() (value *[]byte, err error) {
	closed := r.client.putting[r.pace.traffic].Do(r.open, r.pace.minPut, func(patience time.Duration) turns.Outcome {
		switch value, err = r.putNewest(patience); {
		case err == nil:
			return turns.Stored
		case isRefusal(err):
			return turns.Refused
		case errors.Is(err, context.DeadlineExceeded) && CodeOf(err) == "":
			return turns.TimedOut
		}
		return turns.Failed
	})
	return value, cmp.Or(closed, err)
}

// putNewest puts the newest value and notes the result.
func (r *Registration) putNewest(patience time.Duration) (value *[]byte, err error) {
	kind := r.pace.traffic
	r.edit(func() {
		if err = context.Cause(r.open); err == nil {
			value, r.stored, r.putting = r.value, nil, true
			r.putAt = time.Now()
		}
		if r.prompt {
			kind, r.prompt = traffic.Prompt, false
		}
	})
	if err != nil {
		return nil, err
	}
	lease, err := r.put(*value, kind, patience)
	if errors.Is(err, errAbandoned) {
		err = nil // no failure, and the key still needs a put
	}
	r.edit(func() {
		r.putting, r.err = false, err
		if lease == nil {
			return
		}
		r.stored = value
		if lease == r.lease {
			return
		}
		if r.lease != nil {
			r.lease.cancel(ErrReleased) // the put has taken its place
		}
		r.lease, r.doubt = lease, nil
		context.AfterFunc(lease.ctx, func() { r.edit(func() {}) })
	})
	return value, err
}

// put makes one short call, because the pauses within a long one would miss the return of the store. Close
// doesn't interrupt it, or nobody would know the lease. It returns a lease if there is one to release.
func (r *Registration) put(value []byte, kind traffic.Kind, patience time.Duration) (*Lease, error) {
	ctx, cancel := context.WithTimeout(traffic.With(context.Background(), kind), patience)
	defer cancel()
	defer context.AfterFunc(r.open, func() {
		if kind.Follows() && r.client.nodes.Backoff.AllSilent() { // the farewell must not wait for the backoff
			cancel()
		}
	})()
	if kind.Follows() {
		return r.putReport(ctx, kind, value)
	}
	return r.putWithLease(ctx, value)
}

// putWithLease stores a value under a new lease.
func (r *Registration) putWithLease(ctx context.Context, value []byte) (*Lease, error) {
	request := r.request
	request.SetValue(value)
	granted, a, err := r.client.acquire(ctx, r.key, request, "", "", nil)
	if unknown, ok := errors.AsType[*UnknownError](err); ok {
		r.edit(func() { r.doubt = &doubtfulPut{request, unknown} })
	}
	if err != nil {
		return nil, err
	}
	if granted.LeaseID == "" {
		return nil, errors.New("client: the key has expired before the store's response arrived")
	}
	l := newLease(r.open, r.client, granted, a.Sent, LockOptions{TTL: r.pace.horizon})
	l.traffic = r.pace.traffic
	l.horizon, l.remaining = r.pace.horizon, min(l.remaining, r.pace.horizon)
	if err = l.start(ctx); err != nil {
		l.cancel(err)
	}
	return l, err
}

// putRetries follows a series of puts that fail.
type putRetries struct {
	fault, obstacle, refusal *backoff.ExponentialBackOff

	quietUntil time.Time // faults that pass before then are not worth a word
	reported   Code      // the last refusal
	lasted     bool      // a fault was reported, and no refusal since
}

func newPutRetries(p pace) *putRetries {
	return &putRetries{
		fault: newFaultBackoff(p), obstacle: newBackoff(250*time.Millisecond, max(time.Second, p.maxFault)), refusal: newBackoff(p.minRefused, maxRefusedPause),
		quietUntil: time.Now().Add(p.horizon),
	}
}

func newFaultBackoff(p pace) *backoff.ExponentialBackOff {
	return newBackoff(50*time.Millisecond, p.maxFault)
}

func (p *putRetries) pauseAfter(err error) time.Duration {
	switch code := CodeOf(err); {
	case code == wire.CodeLockHeld, isBusy(err):
		return p.obstacle.NextBackOff()
	case code == wire.CodeUnauthenticated: // a credential is often replaced soon, but each try counts as a guess
		return min(p.refusal.NextBackOff(), 10*time.Second)
	case isRefusal(err):
		return p.refusal.NextBackOff()
	}
	return p.fault.NextBackOff()
}

// isNews reports whether the program should hear of err.
func (p *putRetries) isNews(err error) (news bool) {
	if isRefusal(err) {
		news, p.reported, p.lasted = CodeOf(err) != p.reported, CodeOf(err), false
	} else if !p.lasted && time.Now().After(p.quietUntil) {
		news, p.lasted = true, true
	}
	return news
}

// isRefusal reports whether a new request would fail as well, until somebody changes something.
func isRefusal(err error) bool {
	switch CodeOf(err) {
	case "", wire.CodeNotHolder, wire.CodeRequestExpired, wire.CodeRequestSealed: // these are only about one request
		return false
	}
	return !rulesOf(err).Has(wire.TryLater | wire.TryElsewhere)
}

// refusesEveryValue reports whether err is about the caller or the cluster's level.
func refusesEveryValue(err error) bool {
	code := CodeOf(err)
	return code == wire.CodeUnauthenticated || code == wire.CodeForbidden || code == wire.CodeClusterConflict
}
