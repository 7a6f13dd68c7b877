package ways

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

const (
	// upgradeTimeout is how long calls wait for the answer to the Upgrade, once the server is connected. It may be
	// a proxy that never answers. So they then use plain HTTP, if the budget has a connection for that.
	upgradeTimeout = 2 * time.Second
	// After a failed Upgrade, calls use plain HTTP. The client tries again after these times.
	retryRefusedUpgrade = time.Minute
	retryFailedUpgrade  = time.Second // the node may only have been busy or restarting
)

// upgrade is one attempt to open a link. Once it has reached a server, it outlasts the calls that wait for it.
type upgrade struct {
	way       *Way
	isStandby bool // no call has asked for it
	identity  linkIdentity
	route     envproxy.Route
	began     time.Time
	timeout   time.Duration   // after which another attempt may replace it
	ctx       context.Context // ends with the attempt
	cancel    context.CancelFunc

	// Guarded by Set.mu.
	phase          upgradePhase
	inCrowd        bool      // see nodes.Chooser.JoinCrowd
	upgradeResult            // is set with upgradeEnded
	replacingSince time.Time // when the last replacement of its link began
}

type upgradePhase int

const (
	upgradeDialing upgradePhase = iota
	upgradeReached              // a server has accepted the connection
	upgradeLate                 // it has not responded within upgradeTimeout
	upgradeEnded
)

type upgradeResult struct {
	conn    *links.Conn
	err     error     // links.ErrUseHTTP, or why there was no connection
	retryAt time.Time // with links.ErrUseHTTP
}

// run connects to the target and asks for a link.
func (u *upgrade) run() upgradeResult {
	ctx, all, endpoint := u.ctx, u.way.all, u.way.Target
	unreached := time.AfterFunc(all.OpenTimeout(), u.cancelIfDialing)
	defer unreached.Stop()
	var conn net.Conn
	var handshake time.Duration // if that was slow, so is the rest, and no proxy is to blame
	var late *time.Timer
	var keepOpen func() bool
	traced := httptrace.WithClientTrace(u.route.Track(ctx), &httptrace.ClientTrace{
		TLSHandshakeStart: func() { u.advance(upgradeReached) },
		GotConn: func(info httptrace.GotConnInfo) {
			u.advance(upgradeReached)
			handshake = time.Since(u.began)
			conn, late = info.Conn, time.AfterFunc(max(upgradeTimeout, 4*handshake), func() { u.advance(upgradeLate) })
			keepOpen = context.AfterFunc(ctx, func() { _ = info.Conn.Close() })
		},
	})
	request, err := all.NewUpgrade(traced, endpoint.URL, u.identity.token)
	if err != nil {
		return upgradeResult{err: err}
	}
	if u.isStandby {
		request.Header.Set(wire.HeaderPrefer, wire.PreferStandby)
	}
	transport := onlyHTTP1(u.identity.transport)
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if conn == nil {
		if ctx.Err() != nil { // no caller has canceled anything
			err = context.DeadlineExceeded
		}
		return upgradeResult{err: connectionError(err, &u.route, false)}
	}
	defer late.Stop()
	pause := retryFailedUpgrade
	switch {
	case err != nil:
	case response.StatusCode == http.StatusSwitchingProtocols && response.Header.Get("Upgrade") == link.Protocol:
		var opened *links.Conn
		if opened, err = links.Open(conn, response.Body, response.Header.Get(wire.HeaderStore), all.TryTimeout); err == nil {
			keepOpen()
			all.Nodes.Backoff.NoteResponse(endpoint, nodes.Alive) // the call that wanted the link may have given up
			return upgradeResult{conn: opened}
		}
	default:
		response.Body.Close()
		err = fmt.Errorf("the Upgrade got the response %s", response.Status)
		if response.StatusCode < http.StatusInternalServerError && response.StatusCode != http.StatusTooManyRequests {
			pause = retryRefusedUpgrade
		}
	}
	if pause == retryFailedUpgrade && handshake >= all.TryTimeout { // plain HTTP would only add handshakes
		return upgradeResult{err: connectionError(err, &u.route, false)}
	}
	logs.DebugContext(context.Background(), "fencekv: falling back to plain HTTP, which is slower", "endpoint", endpoint.URL, "reason", err)
	return upgradeResult{err: links.ErrUseHTTP, retryAt: time.Now().Add(pause)}
}

func (u *upgrade) advance(to upgradePhase) {
	u.way.all.mu.Lock()
	defer u.way.all.mu.Unlock()
	u.phase = max(u.phase, to)
	u.way.notify()
}

func (u *upgrade) cancelIfDialing() {
	u.way.all.mu.Lock()
	defer u.way.all.mu.Unlock()
	if u.phase == upgradeDialing {
		u.cancel()
	}
}

// cancelUnless ends the attempt at its timeout, or as soon as it is not needed.
func (u *upgrade) cancelUnless(needed func() bool) {
	for u.ctx.Err() == nil && needed() && time.Since(u.began) < u.timeout {
		select {
		case <-u.ctx.Done():
		case <-time.After(links.MinSilence / 2):
		}
	}
	u.cancel()
}

// The callers of the methods below hold Set.mu, and u may be nil.

// isOpen reports whether u has a link that takes calls.
func (u *upgrade) isOpen() bool { return u != nil && u.conn != nil && !u.conn.IsRetired() }

// isInUse is false for an open standby link on which no node has responded yet.
func (u *upgrade) isInUse() bool { return !u.isStandby || u.conn.HasResponded() }

func (u *upgrade) serves(identity linkIdentity) bool { return u.isOpen() && u.identity == identity }

// retire closes the link after its last call. No later call needs the attempt, so it doesn't linger.
func (u *upgrade) retire() {
	switch {
	case u == nil:
	case u.phase != upgradeEnded:
		time.AfterFunc(u.timeout-time.Since(u.began), u.cancel)
	case u.conn != nil:
		go u.conn.Retire()
	}
}
