package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Acquire takes a lock once, as the route does. Nobody renews the lease, so most programs want Lock
// instead. Acquire is for a lease that another process continues with Renew and Release. It accepts
// RequestID and RequestBase.
func (c *Client) Acquire(ctx context.Context, resource string, request wire.Acquire, options ...WriteOption) (*Granted, error) {
	opts := collectOptions(options)
	if err := opts.allow("Acquire", 0); err != nil {
		return nil, err
	}
	op, err := newPost(wire.RouteAcquire+wire.KeyPath(resource), request) // the compact form lacks some fields
	if err != nil {
		return nil, err
	}
	opts.setRequestFields(&op)
	granted, _, err := c.sendAcquire(ctx, op, resource, request)
	return granted, err
}

// Renew extends a lease from Acquire by ttl. A ttl of 0 keeps the length that it has. It returns a
// [NotHolderError] if the lease has ended.
func (c *Client) Renew(ctx context.Context, resource, leaseID string, ttl time.Duration) (*wire.Renewed, error) {
	op := Call{Path: wire.RouteRenew + wire.KeyPath(resource), WithRequestID: true, RequestID: NewRequestID()}
	return post[wire.Renewed](ctx, c, op, wire.Renew{LeaseID: leaseID, TTLMs: ttl.Milliseconds()})
}

// Release ends a lease from Acquire. It returns a [NotHolderError] if the lease has ended.
func (c *Client) Release(ctx context.Context, resource, leaseID string) (*Changed, error) {
	op := Call{Path: wire.RouteRelease + wire.KeyPath(resource), WithRequestID: true, RequestID: newBriefID(), scope: resource}
	return post[Changed](ctx, c, op, wire.Release{LeaseID: leaseID})
}

// RevokeIf is Revoke with a condition and with options. Unless issued is nil, the store refuses if the
// newest token of the lock is another one. It accepts Reason, RequestID and RequestBase.
func (c *Client) RevokeIf(ctx context.Context, resource string, issued *uint64, options ...WriteOption) (*Changed, error) {
	op := Call{Method: http.MethodPost, Path: wire.RouteRevoke + wire.KeyPath(resource), scope: resource}
	if issued != nil {
		op.Query = url.Values{"token": {wire.FormatNumber(*issued)}}
	}
	return write[Changed](ctx, c, op, options)
}

// Require makes the store refuse writes to resource without a token, even before its first lock. It
// accepts Reason, RequestID and RequestBase.
func (c *Client) Require(ctx context.Context, resource string, options ...WriteOption) (*Changed, error) {
	return write[Changed](ctx, c, Call{Method: http.MethodPost, Path: wire.RouteRequire + wire.KeyPath(resource), scope: resource}, options)
}

// IsFenced reports whether a write to key needs a token.
func (c *Client) IsFenced(ctx context.Context, key string) (bool, error) {
	found, err := get[wire.Fenced](ctx, c, wire.RouteFenced+wire.KeyPath(key), nil)
	return err == nil && found.Fenced, err
}

// LockDetail returns the holder, the tokens, the waiters and the latest refusals of a lock. It accepts Stale.
func (c *Client) LockDetail(ctx context.Context, resource string, options ...ReadOption) (*wire.LockDetail, error) {
	return get[wire.LockDetail](ctx, c, wire.RouteLocks+"/"+wire.KeyPath(resource), readQuery(options))
}

// AlsoFree adds the locks that nobody holds to Locks, as far as the store remembers them.
func AlsoFree() ReadOption { return func(q url.Values) { q.Set("all", "true") } }

// Locks returns one page of the held locks whose names begin with prefix. It accepts After, Limit,
// AlsoFree and Stale.
func (c *Client) Locks(ctx context.Context, prefix string, options ...ReadOption) (*wire.Locks, error) {
	return get[wire.Locks](ctx, c, wire.RouteLocks, listQuery(prefix, options))
}

// DecisionFilter selects decisions. The zero value selects all, the newest first.
type DecisionFilter struct {
	Resource    string        // a key or a lock
	Codes       []string      // such as "granted" and "stale_owner"
	Refused     bool          // only refusals
	Since       time.Duration // only the recent past
	After       *uint64       // only those with a higher Seq
	Before      uint64        // only those with a lower Seq
	OldestFirst bool
	Late        bool // only late writes
}

// Decisions returns one page of the refused writes and of what happened to locks. It accepts Limit and Stale.
func (c *Client) Decisions(ctx context.Context, f DecisionFilter, options ...ReadOption) (*wire.Decisions, error) {
	q := readQuery(options)
	set := func(given bool, name, value string) {
		if given {
			q.Set(name, value)
		}
	}
	codes := strings.Join(f.Codes, ",")
	set(f.Resource != "", "resource", f.Resource)
	set(codes != "", "code", codes)
	set(f.Refused, "outcome", string(wire.Refused))
	set(f.Late, "late", "true")
	set(f.Since != 0, "since", f.Since.String())
	set(f.Before != 0, "before", wire.FormatNumber(f.Before))
	set(f.OldestFirst, "order", "asc")
	if f.After != nil {
		q.Set("after", wire.FormatNumber(*f.After))
	}
	return get[wire.Decisions](ctx, c, wire.RouteDecisions, q)
}
