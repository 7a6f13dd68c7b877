package client

import (
	"context"
	"sync"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// maxPlainCalls is how many short calls go to one target at once without a link. Each needs its own
// connection over HTTP/1.1, and more of those only cost both ends time. It is as many as a principal may
// have by default.
const maxPlainCalls = 256

// plainCalls lets short calls without a link wait for their turn, in order. The zero value is ready for use.
type plainCalls struct {
	places sync.Map // chan struct{} by target; has a value for each call under way
}

// begin waits until op may be sent to endpoint. Call end when it has its answer. Renewals and releases never
// wait, nor do calls that may take long, because they would keep the others waiting.
func (p *plainCalls) begin(ctx context.Context, op *Call, endpoint target) (end func(), err error) {
	if op.compact == nil || op.compact.Op == link.Renew || op.compact.Op == link.Release {
		return func() {}, nil
	}
	found, ok := p.places.Load(endpoint)
	if !ok {
		found, _ = p.places.LoadOrStore(endpoint, make(chan struct{}, maxPlainCalls))
	}
	places := found.(chan struct{})
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, &tryError{err: ctx.Err()}
	}
}
