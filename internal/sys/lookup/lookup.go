// Package lookup resolves host names for dialers that must outlast a slow or failing DNS.
//
// Each new connection looks its name up, so a change in DNS needs no restart. These rules are for trouble:
//
//  1. A name has one lookup at a time, which outlives the caller that began it.
//  2. A slow lookup's answer also serves those who ask in the next seconds, such as that caller's next attempt.
//  3. While a lookup is slow, or if it fails, a caller that verifies its peer may get the last good addresses.
//  4. An answer replaces those addresses, however late it is.
package lookup

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"
)

const (
	slowAfter = 200 * time.Millisecond
	// timeout leaves a resolver the time to pass a silent server for each of several search domains.
	timeout  = time.Minute
	maxFresh = 30 * time.Second // a pause of the process looks like a slow lookup
	maxNames = 1024
)

// Fallback says when a caller accepts the last good addresses. They may belong to somebody else by now.
type Fallback int

const (
	// Never is for connections without verified TLS.
	Never Fallback = iota
	// UnlessRemoved ends with "no such name", because that is how operators take a server away from its clients.
	UnlessRemoved
	// Always is for members, whom only the cluster's log removes.
	Always
)

// Func is like net.Resolver.LookupHost.
type Func = func(ctx context.Context, host string) ([]string, error)

// Resolver is safe for concurrent use.
type Resolver struct {
	lookup Func

	mu    sync.Mutex
	names map[string]*name // guarded by mu, like their fields
}

type name struct {
	good       []string
	freshUntil time.Time // for rule 2
	removed    bool      // DNS has denied the name since it gave the good addresses
	underWay   *query
}

type query struct {
	began time.Time
	done  chan struct{}
	err   error // set before done closes
}

// New returns a Resolver that asks lookup.
func New(lookup Func) *Resolver { return &Resolver{lookup: lookup, names: map[string]*name{}} }

// Resolve returns at least one address of host. The caller must not change them.
// An httptrace.ClientTrace in ctx sees the caller's wait as its lookup.
func (r *Resolver) Resolve(ctx context.Context, host string, fallback Fallback) ([]string, error) {
	trace := cmp.Or(httptrace.ContextClientTrace(ctx), &httptrace.ClientTrace{})
	if trace.DNSStart != nil {
		trace.DNSStart(httptrace.DNSStartInfo{Host: host})
	}
	found, err := r.await(ctx, host, fallback)
	if trace.DNSDone != nil {
		done := httptrace.DNSDoneInfo{Err: err}
		for _, address := range found {
			ip, zone, _ := strings.Cut(address, "%")
			done.Addrs = append(done.Addrs, net.IPAddr{IP: net.ParseIP(ip), Zone: zone})
		}
		trace.DNSDone(done)
	}
	return found, err
}

func (r *Resolver) await(ctx context.Context, host string, fallback Fallback) ([]string, error) {
	n, q := r.begin(host)
	if q == nil {
		return r.lastGood(n, Always), nil
	}
	slow := time.After(time.Until(q.began.Add(slowAfter)))
	for {
		select {
		case <-slow:
			if good := r.lastGood(n, fallback); good != nil {
				return good, nil
			}
		case <-q.done:
			if q.err == nil {
				fallback = Always
			}
			if good := r.lastGood(n, fallback); good != nil {
				return good, nil
			}
			return nil, q.err
		case <-ctx.Done():
			return nil, &net.DNSError{Err: "DNS has not answered yet", Name: host, IsTimeout: true, UnwrapErr: ctx.Err()}
		}
	}
}

// begin returns the query to wait for, or nil if the last answer is still fresh.
func (r *Resolver) begin(host string) (*name, *query) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.names[host]
	if n == nil {
		if len(r.names) == maxNames { // the names in use return with their next lookup
			clear(r.names)
		}
		n = &name{}
		r.names[host] = n
	}
	if n.underWay == nil && !time.Now().Before(n.freshUntil) {
		n.underWay = &query{began: time.Now(), done: make(chan struct{})}
		go r.ask(host, n, n.underWay)
	}
	return n, n.underWay
}

func (r *Resolver) ask(host string, n *name, q *query) {
	defer close(q.done)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	found, err := r.lookup(ctx, host)
	if err == nil && len(found) == 0 {
		err = &net.DNSError{Err: "no address", Name: host, IsNotFound: true}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n.underWay, q.err = nil, err
	if denied, ok := errors.AsType[*net.DNSError](err); ok && denied.IsNotFound {
		n.removed = true
	}
	if err != nil {
		return
	}
	n.good, n.removed = found, false
	if took := time.Since(q.began); took >= slowAfter {
		n.freshUntil = time.Now().Add(min(2*took, maxFresh))
	}
}

func (r *Resolver) lastGood(n *name, fallback Fallback) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fallback == Never || fallback == UnlessRemoved && n.removed {
		return nil
	}
	return n.good
}
