package client

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

const (
	// usualPlainCalls is how many requests a principal may have at once by default.
	usualPlainCalls = 256
	// askLimitEvery is how often a client whose callers have to wait asks whether it may have more.
	askLimitEvery = time.Minute
)

// plainCalls limits the short calls of a client with Config.PlainHTTP to as many as a node accepts. It is
// nil if the client uses links.
type plainCalls struct {
	turns chan struct{} // has a value for each call, and for each turn above allowed

	mu      sync.Mutex // guards the fields below
	allowed int
	wanted  int // allowed falls to this as calls end
	asked   time.Time
}

func newPlainCalls() *plainCalls {
	p := &plainCalls{turns: make(chan struct{}, maxIdleConnections), allowed: usualPlainCalls, wanted: usualPlainCalls}
	for range cap(p.turns) - p.allowed {
		p.turns <- struct{}{}
	}
	return p
}

// limits reports whether op needs a turn. Renewals and releases don't, nor do calls that may take long,
// because they would keep the others waiting.
func (p *plainCalls) limits(op *Call) bool {
	return p != nil && op.compact != nil && op.compact.Op != link.Renew && op.compact.Op != link.Release
}

// begin waits for a turn, which lasts for all tries of a call. Callers get theirs in order.
func (p *plainCalls) begin(ctx context.Context, deadline time.Time, askLimit func() int) error {
	select {
	case p.turns <- struct{}{}:
		return nil // without a timer
	default:
	}
	select {
	case p.turns <- struct{}{}:
		p.widen(askLimit) // the question needs a turn, too
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(deadline)):
		return context.DeadlineExceeded
	}
}

func (p *plainCalls) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.allowed > p.wanted {
		p.allowed--
	} else {
		<-p.turns
	}
}

// widen allows as many calls as askLimit returns, unless it was asked lately.
func (p *plainCalls) widen(askLimit func() int) {
	p.mu.Lock()
	due := time.Since(p.asked) >= askLimitEvery
	if due {
		p.asked = time.Now()
	}
	p.mu.Unlock()
	if due {
		p.allow(askLimit())
	}
}

// noteRefusal returns to the usual limit if a node has too many calls. p may be nil.
func (p *plainCalls) noteRefusal(err error) {
	if code := CodeOf(err); p != nil && (code == wire.CodeTooManyRequests || code == wire.CodeOverloaded) {
		p.allow(usualPlainCalls)
	}
}

func (p *plainCalls) allow(calls int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted, p.asked = max(calls, usualPlainCalls), time.Now()
	for ; p.allowed < p.wanted; p.allowed++ {
		<-p.turns
	}
}

// allowedCalls asks a node how many requests the client's principal may have at once. It returns 0 for the
// default, or if it gets no answer in a quarter of the time that op has left.
func (c *Client) allowedCalls(ctx context.Context, op *Call) int {
	me, err := send[wire.Caller](ctx, c, Call{
		Method: http.MethodGet, Path: wire.RouteWhoami, deadline: time.Now().Add(time.Until(op.deadline) / 4), stay: op.stay,
	})
	switch {
	case err != nil:
		return 0
	case !me.AccessControl:
		return maxIdleConnections
	}
	return int(min(me.Limits.InFlight, maxIdleConnections))
}
