package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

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

	// linkReadSize is how much one system call can read: many frames of a large value.
	linkReadSize = 128 << 10
)

// upgrade is one attempt to open a link. Once it has reached a server, it outlasts the calls that wait for it.
type upgrade struct {
	token     string          // the link is for this credential
	transport *http.Transport // and for these certificates
	route     envproxy.Route
	began     time.Time
	timeout   time.Duration // after which another attempt may replace it
	slowAt    time.Time     // when that is
	cancel    context.CancelFunc

	reached     atomic.Bool   // a server has accepted the connection
	background  atomic.Bool   // calls use plain HTTP meanwhile, because this attempt is late or the last one has failed
	late        chan struct{} // closed after upgradeTimeout
	fallingBack sync.Mutex

	// Guarded by links.mu, see replaceIfSilent.
	replacingSince time.Time
	replaced       chan struct{} // closed when that attempt has ended

	done    chan struct{} // closed when the fields below are set
	conn    *linkConn
	err     error     // errUseHTTP, or why there was no connection
	retryAt time.Time // with errUseHTTP
}

// payment is what an attempt has cost. It is refunded if the attempt reaches no server.
type payment struct {
	budget      *connectionBudget // nil if it was free
	unlessQuick bool              // it is also refunded if it ends before slowAfter
}

// startUpgrade begins an attempt that follows last, which may be nil. It doesn't depend on any one caller's context.
func startUpgrade(c *Client, endpoint target, token string, transport *http.Transport, last *upgrade, price payment) *upgrade {
	u := &upgrade{
		token: token, transport: transport, timeout: c.cfg.tryTimeout() + upgradeTimeout,
		began: time.Now(), late: make(chan struct{}), done: make(chan struct{}),
	}
	if last != nil && last.isSlow() { // with the same time, a node that is only slow would never finish
		u.timeout = min(2*last.timeout, u.timeout+maxLinger)
	}
	u.slowAt = time.Now().Add(u.timeout)
	u.background.Store(last != nil && last.usesHTTP())
	var ctx context.Context
	ctx, u.cancel = context.WithDeadline(context.Background(), u.slowAt.Add(maxLinger))
	opened := c.budget.noteOpening(u)
	go func() {
		u.run(ctx, c, endpoint)
		abandoned := ctx.Err() != nil
		u.cancel()
		opened()
		quick := time.Since(u.began) < slowAfter
		if price.budget != nil && (!u.reached.Load() || price.unlessQuick && quick) {
			price.budget.refund()
		}
		if u.conn == nil && u.reached.Load() && !quick && !u.background.Load() && !abandoned {
			c.backoff.noteOverload()
		}
		close(u.done)
	}()
	return u
}

// run connects to endpoint and asks for a link.
func (u *upgrade) run(ctx context.Context, c *Client, endpoint target) {
	unreached := time.AfterFunc(c.cfg.tryTimeout()+upgradeTimeout, func() {
		if !u.reached.Load() {
			u.cancel()
		}
	})
	defer unreached.Stop()
	var conn net.Conn
	var handshake time.Duration // if that was slow, so is the rest, and no proxy is to blame
	var late *time.Timer
	var keepOpen func() bool
	traced := httptrace.WithClientTrace(u.route.Track(ctx), &httptrace.ClientTrace{
		TLSHandshakeStart: func() { u.reached.Store(true) },
		GotConn: func(info httptrace.GotConnInfo) {
			u.reached.Store(true)
			handshake = time.Since(u.began)
			conn, late = info.Conn, time.AfterFunc(max(upgradeTimeout, 4*handshake), func() { close(u.late) })
			keepOpen = context.AfterFunc(ctx, func() { _ = info.Conn.Close() })
		},
	})
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {link.Protocol}}
	request, err := c.request(traced, &Call{Method: http.MethodGet, Path: wire.RouteLink, Header: header}, endpoint.url, u.token)
	if err != nil {
		u.err = err
		return
	}
	transport := onlyHTTP1(u.transport)
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if conn == nil {
		if ctx.Err() != nil { // no caller has canceled anything
			err = context.DeadlineExceeded
		}
		u.err = connectionError(err, &u.route, false)
		return
	}
	defer late.Stop()
	pause := retryFailedUpgrade
	switch {
	case err != nil:
	case response.StatusCode == http.StatusSwitchingProtocols && response.Header.Get("Upgrade") == link.Protocol:
		frames := link.NewConn(conn, &growingReader{from: response.Body})
		if u.conn, err = newLinkConn(frames, response.Header.Get(wire.HeaderStore), c.cfg.tryTimeout()); err == nil {
			keepOpen()
			if time.Since(u.began) >= slowAfter { // otherwise the node is not short of time for handshakes
				u.conn.budget = &c.budget
			}
			c.backoff.noteResponse(endpoint, false) // the call that wanted the link may have given up
			return
		}
	default:
		response.Body.Close()
		err = fmt.Errorf("the Upgrade got the response %s", response.Status)
		if response.StatusCode < http.StatusInternalServerError && response.StatusCode != http.StatusTooManyRequests {
			pause = retryRefusedUpgrade
		}
	}
	if pause == retryFailedUpgrade && handshake >= c.cfg.tryTimeout() { // plain HTTP would only add handshakes
		u.err = connectionError(err, &u.route, false)
		return
	}
	slog.Debug("fencekv: falling back to plain HTTP, which is slower", "endpoint", endpoint.url, "reason", err)
	u.err, u.retryAt = errUseHTTP, time.Now().Add(pause)
}

// await returns the link, or errUseHTTP if the call should not wait for it.
func (u *upgrade) await(ctx context.Context, deadline time.Time, budget *connectionBudget) (*linkConn, error) {
	for late := u.late; !u.isDone(); {
		if u.background.Load() {
			return nil, errUseHTTP
		}
		select {
		case <-u.done:
		case <-late:
			late = nil
			u.fallBack(budget)
		case <-ctx.Done():
			return nil, &tryError{err: u.route.Explain(blamePause(ctx, ctx.Err()))}
		case <-time.After(time.Until(deadline)):
			return nil, &tryError{err: u.route.Explain(timeoutAt(deadline))}
		}
	}
	return u.conn, u.err
}

// fallBack lets calls use plain HTTP if the budget allows it. All calls that wait pay only once.
func (u *upgrade) fallBack(budget *connectionBudget) {
	u.fallingBack.Lock()
	defer u.fallingBack.Unlock()
	if !u.background.Load() && budget.spend() {
		u.background.Store(true)
	}
}

func (u *upgrade) isDone() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

// usesHTTP reports whether calls use plain HTTP instead of this link.
func (u *upgrade) usesHTTP() bool {
	if u.isDone() {
		return errors.Is(u.err, errUseHTTP)
	}
	return u.background.Load()
}

// isSlow reports whether calls have waited for this attempt so long that another one may do better.
func (u *upgrade) isSlow() bool {
	return !u.isDone() && !u.background.Load() && time.Now().After(u.slowAt)
}

// isOver reports whether it is time for a new attempt.
func (u *upgrade) isOver() bool {
	if !u.isDone() {
		return false
	}
	if u.conn != nil {
		return u.conn.retired.Load()
	}
	return time.Now().After(u.retryAt)
}

// isReusable reports whether a call with this credential and transport may use u, which may be nil.
func (u *upgrade) isReusable(token string, transport *http.Transport) bool {
	return u != nil && u.token == token && u.transport == transport && !u.isOver()
}

// retire closes the link after its last call. No later call needs the attempt, so it doesn't linger.
func (u *upgrade) retire() {
	if !u.isDone() {
		defer time.AfterFunc(time.Until(u.slowAt), u.cancel).Stop()
		<-u.done
	}
	if u.conn != nil {
		u.conn.retire()
	}
}

// growingReader gets a buffer of linkReadSize once a read has found more than it could take. Most links never do.
type growingReader struct {
	from  io.Reader
	grown bool
}

func (r *growingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if !r.grown && n == len(p) && n > 1<<10 {
		r.from, r.grown = bufio.NewReaderSize(r.from, linkReadSize), true
	}
	return n, err
}
