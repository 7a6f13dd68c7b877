package ways

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/internal/sys/coalesce"
)

// This file makes many short calls over HTTP/2 cheaper.

// maxDials is how many short calls may look for a connection to one target that speaks HTTP/2. When all
// streams are taken, net/http dials for each further call, although one connection serves a hundred.
const maxDials = 4

// dialTurnTime ends the turn of a dial that hangs, so that calls can use the streams that become free.
const dialTurnTime = 250 * time.Millisecond

// dialTurns limits that. The zero value is ready for use.
type dialTurns struct {
	to sync.Map // a chan struct{} for each target whose last response came over HTTP/2
}

// begin waits for a turn, or until ctx ends. Call end when the call has its connection or has failed. It may
// be called again.
func (d *dialTurns) begin(ctx context.Context, endpoint nodes.Target) (end func()) {
	if found, ok := d.to.Load(endpoint); ok {
		turns := found.(chan struct{})
		select {
		case turns <- struct{}{}:
			late := time.AfterFunc(dialTurnTime, func() { <-turns })
			return func() {
				if late.Stop() {
					<-turns
				}
			}
		case <-ctx.Done():
		}
	}
	return func() {}
}

// noteProtocol notes which version of HTTP a target speaks.
func (d *dialTurns) noteProtocol(endpoint nodes.Target, http2 bool) {
	switch _, known := d.to.Load(endpoint); {
	case http2 && !known:
		d.to.LoadOrStore(endpoint, make(chan struct{}, maxDials))
	case !http2 && known:
		d.to.Delete(endpoint)
	}
}

// Coalesce prepares a result of NewTransport so that short calls over HTTP/2 can share system calls.
func Coalesce(transport http.RoundTripper) {
	own := CurrentTransport(transport)
	dial := own.DialContext
	own.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &coalesce.Conn{Conn: conn}, nil
	}
}

// coalesceHTTP2 lets the requests on a connection share system calls, if it carries many at once.
func coalesceHTTP2(conn net.Conn) {
	if speaksHTTP2(conn) {
		if inner, ok := conn.(*tls.Conn).NetConn().(*coalesce.Conn); ok {
			inner.Start()
		}
	}
}
