package server

import (
	"crypto/tls"
	"errors"
	"runtime"
	"sync/atomic"
	"time"
)

// turnTimeout leaves time for the rest of a handshake, which may take 5 s in all.
const turnTimeout = 4 * time.Second

var errNoTurn = errors.New("too many TLS handshakes from this address")

// turns lets the TLS handshakes of one address use half of the processors. A client that opens thousands
// of connections at once would otherwise leave Raft no time.
//
// A turn lasts from the complete hello of the client until the node begins to send its own. That is
// only computing, so slow and idle clients keep nobody waiting.
type turns chan struct{}

func newTurns() turns { return make(turns, max(1, runtime.GOMAXPROCS(0)/2)) }

// turn belongs to one connection.
type turn struct {
	of atomic.Pointer[turns] // nil unless it has begun and not ended
}

// begin waits for a turn, in order of arrival.
func (t *turn) begin(of turns) error {
	select {
	case of <- struct{}{}:
		t.of.Store(&of)
		return nil
	case <-time.After(turnTimeout):
		return errNoTurn
	}
}

// end lets the next connection begin. It does nothing without a turn.
func (t *turn) end() {
	if t.of.Load() == nil {
		return
	}
	if of := t.of.Swap(nil); of != nil {
		<-*of
	}
}

// takingTurns makes each handshake with config wait for its turn. It is for a boundedListener.
func takingTurns(config *tls.Config) *tls.Config {
	choose := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conn := hello.Conn.(*countedConn)
		if err := conn.turn.begin(conn.from.handshakes); err != nil {
			return nil, err
		}
		return choose(hello)
	}
	return config
}
