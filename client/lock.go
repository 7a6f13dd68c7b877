package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Limits and defaults of LockOptions.
const (
	DefaultTTL = 15 * time.Second
	MinTTL     = time.Second
	MaxTTL     = 24 * time.Hour
	MaxWait    = 24 * time.Hour
)

// FenceMode says from when on the store refuses writes of the previous holder.
type FenceMode string

const (
	// FenceIssue refuses them as soon as the lock is granted to you.
	FenceIssue FenceMode = "issue"
	// FenceWrite refuses them after your first write or Touch. Until then, a late write of the
	// previous holder still succeeds.
	FenceWrite FenceMode = "write"
)

// LockOptions are the options of Lock. With the zero value, Lock does not wait, and the lease lasts
// for DefaultTTL unless it is renewed.
type LockOptions struct {
	// TTL is how long the lock stays held if your program dies, from MinTTL to MaxTTL. As long as
	// your program runs, the client renews the lease. Default: DefaultTTL.
	TTL time.Duration
	// Wait is how long to wait if somebody else has the lock, up to MaxWait. With 0, Lock returns a
	// LockHeldError at once.
	Wait time.Duration
	// Grace is the time that your work has to stop when the lease cannot be renewed: the lease's
	// context ends this long before the lease does. It can be up to half of TTL. Default: a tenth
	// of TTL. Use a negative value for no grace.
	Grace time.Duration
	// MaxRuntime limits how long you hold the lock. After that time the lease is lost: its context ends
	// with [ErrMaxRuntime] in the cause, and it is no longer renewed. Default: no limit.
	MaxRuntime time.Duration
	// Holder is the name that others see while they wait for the lock. It can have 1 to 256 bytes.
	// Default: host:pid.
	Holder string
	// Reason says why you take the lock, in up to 256 bytes. The log of decisions shows it.
	Reason string
	// Fence says from when on the store refuses writes of the previous holder. Default: FenceIssue.
	Fence FenceMode
	// IfToken is for continuing work after your lease has ended. Pass the old token. Lock then
	// succeeds only if nobody else has held the lock since, or one that overlaps it. Otherwise it
	// returns a StaleOwnerError. It cannot be combined with Wait.
	IfToken uint64
	// Delegates are up to eight other principals who may write with the token, and renew and release the
	// lease. Without access control, everybody may.
	Delegates []string
	// Slots takes the lowest free one of so many locks under the prefix that you pass to Lock, such as
	// "workers/3/" for "workers/". Lease.Resource and Lease.Slot name it. There can be up to 1,024.
	Slots int
	// Key is a key under the lock that exists as long as the lease. The grant writes Value to it, and
	// you can update it with Lease.Fence. With Slots, it is the name in the slot. Default: the resource,
	// if Value is not nil. The token of such a lease is refused as soon as the lease has ended.
	Key string
	// Value and ContentType are what the grant writes to Key. Value can have up to 32,000 bytes.
	Value       []byte
	ContentType string
}

// normalize fills in the defaults and checks the options.
func (o *LockOptions) normalize() error {
	if o.TTL == 0 {
		o.TTL = DefaultTTL
	}
	switch {
	case o.Grace == 0:
		o.Grace = o.TTL / 10
	case o.Grace < 0:
		o.Grace = 0
	}
	if o.Holder == "" {
		host, err := os.Hostname()
		if err != nil {
			host = "unknown"
		}
		o.Holder = fmt.Sprintf("%s:%d", host, os.Getpid())
	}
	switch {
	case o.TTL < MinTTL || o.TTL > MaxTTL:
		return fmt.Errorf("TTL %s must be %s to %s", o.TTL, MinTTL, MaxTTL)
	case o.Wait < 0 || o.Wait > MaxWait:
		return fmt.Errorf("wait %s must be 0 to %s", o.Wait, MaxWait)
	case o.MaxRuntime < 0:
		return fmt.Errorf("maximum run time %s must not be negative", o.MaxRuntime)
	case o.Grace > o.TTL/2:
		return fmt.Errorf("grace %s must be at most half of TTL %s, or there is no time left to repeat a failed renewal", o.Grace, o.TTL)
	}
	return nil
}

// undoTimeout is how long a failed Lock may take to leave the queue or give the lock back.
const undoTimeout = 2 * time.Second

// Lock takes the lock of resource. Resource is a key, or a prefix that ends in a slash, such as
// "app/". The lock of a prefix covers all keys under it.
//
// The client renews the lease in the background until you call [Lease.Release] or ctx ends. So pass
// the context of the work as ctx, and use LockOptions.Wait to limit the wait.
//
// Lock returns a [LockHeldError] if somebody else still has the lock after the wait. If ctx ends
// during the wait, or no node answers, Lock leaves the queue, gives the lock back in case it was
// just granted, and returns an [UnavailableError]. That takes up to two seconds. If even that
// fails, it returns an [UnknownError], and the lock may stay held for up to TTL.
func (c *Client) Lock(ctx context.Context, resource string, o LockOptions) (*Lease, error) {
	if err := o.normalize(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	if traffic.Of(ctx) != traffic.Ordinary { // the context comes from a Gate
		ctx = traffic.With(ctx, traffic.Ordinary)
	}
	end, pause := time.Now().Add(o.Wait), newBackoff(100*time.Millisecond, 2*time.Second)
	request := wire.Acquire{
		Holder: o.Holder, TTLMs: o.TTL.Milliseconds(), WaitMs: o.Wait.Milliseconds(),
		Fence: string(o.Fence), IfToken: o.IfToken, Delegates: o.Delegates,
	}
	o.addKeyAndSlots(&request)
	granted, a, err := c.acquire(ctx, resource, request, o.Reason, "", nil)
	for (CodeOf(err) == wire.CodeNotHolder || CodeOf(err) == wire.CodeRequestExpired) && sleep(ctx, end, pause.NextBackOff()) {
		// No answer arrived for so long that this request has lost its place in the queue, or was
		// granted a lease that has ended since. Continue to wait with a new request.
		request.WaitMs = max(1, time.Until(end).Milliseconds())
		granted, a, err = c.acquire(ctx, resource, request, o.Reason, "", nil)
	}
	if unknown, ok := errors.AsType[*UnknownError](err); ok && c.undoAcquire(ctx, resource, request, unknown) == nil {
		if CodeOf(unknown.Err) != "" && !rulesOf(unknown.Err).Has(wire.TryLater|wire.Undecided) && !wasReceived(unknown.Err) {
			return nil, unknown.Err // the refusal now holds for all tries
		}
		return nil, &UnavailableError{Endpoint: unknown.Endpoint, Err: unknown.Err}
	}
	if err != nil {
		return nil, err
	}
	l := newLease(ctx, c, granted, a.Sent, o)
	if err := l.start(ctx); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		_ = l.Release(ctx) // if this fails, the lease still ends by itself
		return nil, err
	}
	if o.MaxRuntime > 0 {
		limit := time.AfterFunc(o.MaxRuntime, func() {
			l.endIfExpired() // after a long pause, the lease was lost before
			l.cancel(l.lostError(ErrMaxRuntime))
		})
		context.AfterFunc(l.ctx, func() { limit.Stop() })
	}
	return l, nil
}

// Revoke takes the lock of resource away from its holder and makes the store refuse the holder's
// token. It is for operators who need to free a lock. It returns a [NotFoundError] if there is no
// such lock.
func (c *Client) Revoke(ctx context.Context, resource string) (*Changed, error) {
	return c.RevokeIf(ctx, resource, nil)
}

// acquire sends request for a lease that the client will renew. An empty id means a new request ID.
func (c *Client) acquire(ctx context.Context, resource string, request wire.Acquire, reason, id string, base *uint64) (*Granted, *Answer, error) {
	op, err := newAcquire(resource, request)
	if err != nil {
		return nil, nil, err
	}
	if reason != "" { // a compact acquire has none
		if op, err = newPost(wire.RouteAcquire+wire.KeyPath(resource), request); err != nil {
			return nil, nil, err
		}
		op.Header.Set(wire.HeaderReason, reason)
	}
	op.RequestID, op.RequestBase = id, base
	if request.WaitMs > 0 && (request.Key != "" || request.Value != nil || request.ValueBase64 != nil) {
		op.Header.Set(wire.HeaderPrefer, wire.PreferConfirm)
	}
	granted, a, err := c.sendAcquire(ctx, op, resource, request)
	if err != nil || !granted.KeyPending {
		return granted, a, err
	}
	// A resend writes the key as a renewal would, and also names its revision.
	op.RequestID = granted.RequestID
	confirming, cancel := context.WithTimeout(ctx, time.Duration(request.TTLMs)*time.Millisecond/4)
	defer cancel()
	if confirmed, again, err := c.sendAcquire(confirming, op, resource, request); err == nil {
		confirmed.Outcome, confirmed.Replayed = granted.Outcome, granted.Replayed
		return confirmed, again, nil
	}
	return granted, a, nil // Lease.start tries a renewal
}

// sendAcquire sends op, which has request as its body, and waits as long as that says.
func (c *Client) sendAcquire(ctx context.Context, op Call, resource string, request wire.Acquire) (*Granted, *Answer, error) {
	op.WithRequestID, op.scope = true, resource
	if request.WaitMs > 0 {
		rest, waitMs := request, request.WaitMs // a closure over request would move every one to the heap
		op.rest = func(waitedMs int64) any {
			rest.WaitMs = max(1, waitMs-waitedMs)
			return rest
		}
	}
	op.Wait, op.RetryDuringWait = time.Duration(request.WaitMs)*time.Millisecond, true
	return doJSON[Granted](ctx, c, op)
}

func newAcquire(resource string, a wire.Acquire) (Call, error) {
	if a.WaitMs > 0 || len(a.Delegates) > 0 || a.Slots != 0 || a.Value != nil || a.ValueBase64 != nil || a.ContentType != "" {
		return newPost(wire.RouteAcquire+wire.KeyPath(resource), a)
	}
	return newCompact(&link.Call{Op: link.Acquire, Key: resource, Holder: a.Holder, TTLMs: a.TTLMs, Fence: a.Fence, IfToken: a.IfToken}), nil
}

// undoAcquire cleans up after an acquire with an unknown outcome. Otherwise the lock could be
// granted to a caller that has given up, and stay held for a whole lease.
//
//  1. It seals the request, so that the request can no longer be granted.
//  2. If the request was granted before, it sends the same request again to get the lease ID, and
//     releases the lease.
func (c *Client) undoAcquire(ctx context.Context, resource string, request wire.Acquire, unknown *UnknownError) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	fate, err := c.Seal(ctx, resource, unknown.RequestID, unknown.RequestBase)
	if CodeOf(err) == wire.CodeRequestExpired {
		return nil // the store never forgets a request that waits or holds a lock, and refuses an expired one
	}
	if err != nil || fate.State != wire.RequestApplied {
		return err
	}
	request.WaitMs = 0
	granted, _, err := c.acquire(ctx, resource, request, "", unknown.RequestID, unknown.RequestBase)
	if err == nil {
		_, err = c.release(ctx, granted.Resource, granted.LeaseID, NewRequestID())
	}
	if _, ended := errors.AsType[*NotHolderError](err); ended {
		return nil
	}
	return err
}

func (c *Client) release(ctx context.Context, resource, leaseID, id string) (*Answer, error) {
	op := newCompact(&link.Call{Op: link.Release, Key: resource, LeaseID: leaseID})
	// A release needs no Request-Base. Running it twice does no harm, because the lease ID is used
	// only once.
	op.WithRequestID, op.RequestID = true, id
	return c.do(ctx, op)
}
