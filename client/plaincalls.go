package client

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// maxPlainCalls is how many short calls a client with Config.PlainHTTP makes at once. Each needs its own
// connection over HTTP/1.1, and more of those only cost both ends time. It is as many as a principal may
// have by default.
const maxPlainCalls = 256

// plainCalls has a value for each such call. It is nil if the client uses links.
type plainCalls chan struct{}

// limits reports whether op needs a turn. Renewals and releases don't, nor do calls that may take long,
// because they would keep the others waiting.
func (p plainCalls) limits(op *Call) bool {
	return p != nil && op.compact != nil && op.compact.Op != link.Renew && op.compact.Op != link.Release
}

// begin waits for a turn, which lasts for all tries of a call. Callers get theirs in order.
func (p plainCalls) begin(ctx context.Context, deadline time.Time) error {
	select {
	case p <- struct{}{}:
		return nil // without a timer
	default:
	}
	select {
	case p <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(deadline)):
		return context.DeadlineExceeded
	}
}

func (p plainCalls) end() { <-p }
