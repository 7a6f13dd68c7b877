package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

const (
	// upgradeTimeout is how long a server may take to answer the Upgrade, once it is connected.
	upgradeTimeout = 2 * time.Second
	// After a failed Upgrade, calls use plain HTTP. The client tries again after these times.
	retryRefusedUpgrade = time.Minute
	retryFailedUpgrade  = time.Second // the node may only have been busy or restarting

	// linkReadSize is how much one system call can read: many frames of a large value.
	linkReadSize = 128 << 10
)

var (
	errUseHTTP = errors.New("the call can't use a link")
	errRetired = errors.New("the connection accepts no more calls")
)

// links keeps one link to each node that the client calls.
type links struct {
	client *Client

	mu sync.Mutex // guards to
	to map[target]*upgrade
}

// upgrade is one attempt to open a link.
type upgrade struct {
	token      string          // the link is for this credential
	transport  *http.Transport // and for these certificates
	background bool            // the last attempt failed, so calls don't wait for this one
	route      envproxy.Route

	// Guarded by links.mu, see replaceIfSilent.
	replacingSince time.Time
	replaced       chan struct{} // closed when that attempt has ended

	done    chan struct{} // closed when the fields below are set
	conn    *linkConn
	err     error     // errUseHTTP, or why there was no connection
	retryAt time.Time // with errUseHTTP
}

// send sends op over the link to endpoint, and waits for the beginning of the answer. It returns
// errUseHTTP if it has sent nothing, and op must be an HTTP request instead.
func (l *links) send(ctx context.Context, op *Call, endpoint target, token string, sent, deadline time.Time) (*linkCall, error) {
	if l.client.cfg.PlainHTTP || !op.fitsLink() {
		return nil, errUseHTTP
	}
	for again := true; ; again = false {
		conn, err := l.connect(ctx, endpoint, token, l.client.contactDeadline(ctx, op, sent, deadline))
		if err == nil && op.Endpoint == "" {
			if err = l.client.endpoints.checkStore(endpoint, conn.store); err != nil {
				conn.retire()
			}
		}
		if err != nil {
			return nil, err
		}
		call := conn.spare.Get().(*linkCall)
		*call = linkCall{conn: conn, done: call.done, deadline: deadline, answer: Answer{Sent: sent, endpoint: endpoint}}
		if err = call.sendCompact(ctx, op); errors.Is(err, errNotCompact) {
			var request *http.Request
			if request, err = l.client.request(ctx, op, endpoint.url, ""); err == nil {
				err = call.sendRequest(request, op)
			}
		}
		if !again || !errors.Is(err, errRetired) {
			return call, err
		}
	}
}

// fitsLink reports whether a link can carry op.
func (op *Call) fitsLink() bool {
	return op.compact != nil || link.Carries(op.Path) && op.Method != http.MethodHead && op.Header.Get("Authorization") == ""
}

// connect returns the link to endpoint. Calls that need a new one at the same time share it.
func (l *links) connect(ctx context.Context, endpoint target, token string, deadline time.Time) (*linkConn, error) {
	u := l.open(endpoint, token)
	if !u.isDone() {
		if u.background {
			return nil, errUseHTTP
		}
		if err := await(ctx, u.done, deadline); err != nil {
			return nil, &tryError{err: u.route.Explain(err)}
		}
	}
	return u.conn, u.err
}

// open begins to open a link to endpoint, unless there is one or a recent attempt.
func (l *links) open(endpoint target, token string) *upgrade {
	transport := l.client.dialer.transport(currentTransport(l.client.cfg.Transport), endpoint)
	l.mu.Lock()
	u := l.to[endpoint]
	if !u.isReusable(token, transport) {
		old := u
		u = &upgrade{token: token, transport: transport, done: make(chan struct{})}
		if old != nil {
			u.background = old.isDone() && errors.Is(old.err, errUseHTTP)
			go old.retire()
		}
		l.to[endpoint] = u
		go u.run(l.client, endpoint)
	}
	l.mu.Unlock()
	return u
}

// isRefused reports whether calls to endpoint use plain HTTP, because the last Upgrade has failed.
func (l *links) isRefused(endpoint target) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.to[endpoint]
	return u != nil && u.isDone() && errors.Is(u.err, errUseHTTP)
}

// current returns the link to endpoint. It is nil if connect would have to open one, or if it leads to another store.
func (l *links) current(endpoint target, token string) *linkConn {
	if l.client.cfg.PlainHTTP {
		return nil
	}
	transport := l.client.dialer.transport(currentTransport(l.client.cfg.Transport), endpoint)
	store := l.client.endpoints.ownStore()
	l.mu.Lock()
	defer l.mu.Unlock()
	if u := l.to[endpoint]; u.isReusable(token, transport) && u.isDone() && u.conn != nil && !differentStores(store, u.conn.store) {
		return u.conn
	}
	return nil
}

// replaceIfSilent opens another link to endpoint if the current one is silent. The connection may be lost, or a
// load balancer may have led it to a frozen node. The old link stays in use until the new one works,
// because the line may only be slow.
func (l *links) replaceIfSilent(ctx context.Context, endpoint target) {
	l.mu.Lock()
	old := l.to[endpoint]
	if old == nil || !old.isDone() || old.conn == nil || !old.conn.isSilent() {
		l.mu.Unlock()
		return
	}
	if time.Since(old.replacingSince) >= minSilence { // otherwise the callers share an attempt
		old.replacingSince, old.replaced = time.Now(), make(chan struct{})
		go l.replace(endpoint, old, old.replaced)
	}
	replaced := old.replaced
	l.mu.Unlock()
	select {
	case <-replaced:
	case <-ctx.Done():
	}
}

func (l *links) replace(endpoint target, old *upgrade, done chan<- struct{}) {
	defer close(done)
	u := &upgrade{token: old.token, transport: old.transport, done: make(chan struct{})}
	u.run(l.client, endpoint)
	l.mu.Lock()
	defer l.mu.Unlock()
	if u.conn != nil && l.to[endpoint] == old {
		l.to[endpoint], u = u, old
	}
	go u.retire()
}

// close closes each link as soon as it has no calls.
func (l *links) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, u := range l.to {
		go u.retire()
	}
	clear(l.to)
}

func (u *upgrade) isDone() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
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

func (u *upgrade) retire() {
	if <-u.done; u.conn != nil {
		u.conn.retire()
	}
}

// run connects to endpoint and asks for a link. It doesn't depend on any one caller's context.
func (u *upgrade) run(c *Client, endpoint target) {
	defer close(u.done)
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.tryTimeout()+upgradeTimeout)
	defer cancel()
	var conn net.Conn
	var late *time.Timer
	ctx = httptrace.WithClientTrace(u.route.Track(ctx), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn, late = info.Conn, time.AfterFunc(upgradeTimeout, func() { _ = info.Conn.Close() })
	}})
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {link.Protocol}}
	request, err := c.request(ctx, &Call{Method: http.MethodGet, Path: wire.RouteLink, Header: header}, endpoint.url, u.token)
	if err != nil {
		u.err = err
		return
	}
	transport := onlyHTTP1(u.transport)
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if conn == nil {
		u.err = connectionError(err, &u.route, false)
		return
	}
	defer late.Stop()
	pause := retryFailedUpgrade
	switch {
	case err != nil:
	case response.StatusCode == http.StatusSwitchingProtocols && response.Header.Get("Upgrade") == link.Protocol:
		frames := link.NewConn(conn, bufio.NewReaderSize(response.Body, linkReadSize))
		if u.conn, err = newLinkConn(frames, response.Header.Get(wire.HeaderStore), c.cfg.tryTimeout()); err == nil {
			return
		}
	default:
		response.Body.Close()
		err = fmt.Errorf("the Upgrade got the response %s", response.Status)
		if response.StatusCode < http.StatusInternalServerError && response.StatusCode != http.StatusTooManyRequests {
			pause = retryRefusedUpgrade
		}
	}
	slog.Debug("fencekv: falling back to plain HTTP, which is slower", "endpoint", endpoint.url, "reason", err)
	u.err, u.retryAt = errUseHTTP, time.Now().Add(pause)
}

// await waits for ready. It uses a timer, so it is only for the rare call that can't be sent at once.
func await(ctx context.Context, ready <-chan struct{}, deadline time.Time) error {
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return blamePause(ctx, ctx.Err())
	case <-time.After(time.Until(deadline)):
		return timeoutAt(deadline)
	}
}
