package ways

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/links"
)

// httpPool is a set of HTTP connections to one target, which are retired together. It has them in a copy of the
// client's transport. Only an http.Transport can be copied, so with any other, all pools share their connections.
type httpPool struct {
	borrowed bool // it uses the program's Config.Transport itself

	// Guarded by Set.mu.
	usedAt      time.Time
	answeredAt  time.Time
	responses   uint64
	multiplexed bool      // its last connection spoke HTTP/2
	lostCall    bool      // one has timed out, and no response has arrived since it was sent
	hasSpare    bool      // a late handshake or a proxy's own response has left a connection idle
	retired     bool      // see wayRetired
	sharedUntil time.Time // until then, calls wait for the request that has paid for this replacement
	lingering   map[*httpRequest]context.CancelFunc

	mu        sync.Mutex // guards transport
	transport ownTransport
}

func newHTTPPool() *httpPool { return &httpPool{lingering: map[*httpRequest]context.CancelFunc{}} }

// poolKey finds a request's pool in its context. That gets through whatever the program has wrapped around a
// fileTransport.
type poolKey struct{}

// transportLike returns the pool's copy of shared. A nil pool returns shared.
func (p *httpPool) transportLike(shared http.RoundTripper) http.RoundTripper {
	base, ok := shared.(*http.Transport)
	if !ok || p == nil || p.borrowed {
		return shared
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.transport.base == base {
		return p.transport.own
	}
	if old := p.transport.own; old != nil { // the certificates have changed
		old.CloseIdleConnections()
	}
	own := base.Clone()
	own.IdleConnTimeout = cmp.Or(own.IdleConnTimeout, links.IdleTimeout) // a watch can outlast its pool
	if secure := own.TLSClientConfig; secure != nil && slices.Contains(secure.NextProtos, "h2") {
		own.ForceAttemptHTTP2 = true // or the copy may offer HTTP/2 without speaking it
	}
	p.transport = ownTransport{base, own}
	return own
}

// closeIdle closes the idle connections. Don't hold Set.mu, because TLS writes to a connection that it closes.
func (p *httpPool) closeIdle() {
	p.mu.Lock()
	own := p.transport.own
	p.mu.Unlock()
	if own != nil {
		own.CloseIdleConnections()
	}
}

// endLingering ends the requests that nobody waits for. It needs Set.mu.
func (p *httpPool) endLingering() {
	for _, cancel := range p.lingering {
		cancel()
	}
}

// isOpen reports whether the pool has had a response lately. It needs Set.mu.
func (p *httpPool) isOpen() bool { return time.Since(p.answeredAt) < links.IdleTimeout }
