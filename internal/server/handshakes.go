package server

import (
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

// permitTimeout leaves time for the rest of a handshake, which may take 5 s in all.
const permitTimeout = 4 * time.Second

var errNoPermit = errors.New("too many TLS handshakes from this address")

// permits lets the TLS handshakes of one address use half of the processors. A client that opens thousands
// of connections at once would otherwise leave Raft no time.
//
// A permit lasts from the complete hello of the client until the node begins to send its own. That is
// only computing, so slow and idle clients keep nobody waiting.
type permits chan struct{}

func newPermits() permits { return make(permits, max(1, runtime.GOMAXPROCS(0)/2)) }

// permit belongs to one connection.
type permit struct {
	of atomic.Pointer[permits] // nil unless it has begun and not ended
}

// begin waits for a permit, in order of arrival, until the connection is closed.
func (t *permit) begin(of permits, closed <-chan struct{}) error {
	select {
	case of <- struct{}{}:
		t.of.Store(&of)
		return nil
	case <-closed:
		return net.ErrClosed
	case <-time.After(permitTimeout):
		return errNoPermit
	}
}

// end lets the next connection begin. It does nothing without a permit.
func (t *permit) end() {
	if t.of.Load() == nil {
		return
	}
	if of := t.of.Swap(nil); of != nil {
		<-*of
	}
}

// limitingHandshakes makes each handshake with config wait for a permit. It is for a boundedListener.
func limitingHandshakes(config *tls.Config) *tls.Config {
	choose := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conn := hello.Conn.(*countedConn)
		if err := conn.permit.begin(conn.from.handshakes, conn.closed); err != nil {
			return nil, err
		}
		if slices.Contains(hello.SupportedProtos, "h2") { // which the node prefers
			conn.Conn.Start()
		}
		return choose(hello)
	}
	return config
}
