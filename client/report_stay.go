package client

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps a report at a node that is only busy, until its renewal would get a copy at another one.
// Nodes favor renewals, so a put that is turned away also has a limit of its own.

// reportLateAfter is the time from a renewal to the copy of the next one.
const reportLateAfter = DefaultTTL/3 + reportHedgeAfter

// busyPause is what a busy node usually asks for in Retry-After.
const busyPause = time.Second

// maxStayPause leaves time for the farewell, because Close doesn't interrupt the pauses of a put.
const maxStayPause = reportPatience / 2

// reportStay belongs to one put with the token of lease, and to the calls that the put needs.
type reportStay struct {
	lease     *Lease
	leaving   *atomic.Bool
	busyUntil time.Time // from then on, it leaves a node that turns it away
}

// newStay returns the stay for the put of a report that has lease.
func (r *Registration) newStay(kind traffic.Kind, lease *Lease) *reportStay {
	limit := reportLateAfter
	if kind == traffic.Prompt {
		limit = reportHedgeAfter
	}
	return &reportStay{lease: lease, leaving: &r.leaving, busyUntil: time.Now().Add(limit)}
}

// after is positive if a call stays at node, although a try there has failed with err. It limits the next pause.
// stay may be nil.
func (stay *reportStay) after(ctx context.Context, node nodes.Target, err error) time.Duration {
	switch {
	case stay == nil:
	case isBusy(err) && !stay.leaving.Load():
		return min(stay.lease.stayAt(node), time.Until(stay.busyUntil), maxStayPause)
	case context.Cause(ctx) == errAbandoned:
		return stay.lease.stayAt(node)
	}
	return 0
}

// withHTTPDeadline limits a try over plain HTTP. A report that says healthy gets the rest of its stay.
func withHTTPDeadline(ctx context.Context, op *Call, node nodes.Target, deadline time.Time) (context.Context, context.CancelFunc) {
	stay := op.stay
	if stay == nil || op.traffic != traffic.Patient {
		return context.WithDeadline(ctx, deadline)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for rest := time.Until(deadline); rest > 0; rest = stay.lease.stayAt(node) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(rest):
			}
		}
		cancel(fault.ErrSilent)
	}()
	return ctx, func() { cancel(nil) }
}

// stayAt returns for how long the lease's report still waits at node. That ends if the consumer moves.
func (l *Lease) stayAt(node nodes.Target) time.Duration {
	rest := l.untilLate()
	if rest <= 0 {
		return 0
	}
	if followed, _ := l.client.nodes.Next(l.routing(), nil); followed != node {
		return 0
	}
	return rest
}

// untilLate is positive only for a report whose renewal needs no copy yet.
func (l *Lease) untilLate() time.Duration {
	if l.traffic != traffic.Patient || l.ctx.Err() != nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return reportLateAfter - l.elapsed(time.Now())
}

// isBusy reports whether a node works, but has no room for a request at the moment.
func isBusy(err error) bool {
	code := CodeOf(err)
	return code == wire.CodeTooManyRequests || code == wire.CodeOverloaded
}
