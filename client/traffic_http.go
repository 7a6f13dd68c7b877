package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// This file holds urgent requests over HTTP/1.1 to the connectionBudget. There, each request that is open has its
// own connection, and to cancel it closes that.

// urgentRequests knows the urgent requests and their handshakes that have reached a target, and are still open.
type urgentRequests struct {
	budget *connectionBudget

	mu        sync.Mutex // guards the fields below
	at        map[target]openRequests
	lingering map[*http.Request]context.CancelFunc // those whose caller has given up
}

type openRequests struct {
	count int
	since time.Time // when the first one after the last response began; zero if there is none
}

func newUrgentRequests(budget *connectionBudget) *urgentRequests {
	return &urgentRequests{budget: budget, at: map[target]openRequests{}, lingering: map[*http.Request]context.CancelFunc{}}
}

// isSlow reports whether another request to t would need a new connection, because earlier ones get no response.
func (u *urgentRequests) isSlow(t target) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	since := u.at[t].since
	return !since.IsZero() && time.Since(since) >= slowAfter
}

// send is sender.Do. If the caller's time runs out after the request has got a connection, the request stays under way.
// Its response then ends the slowness, and frees the connection for the next one. It sets connected as soon as the
// request may be sent.
func (u *urgentRequests) send(sender *http.Client, request *http.Request, t target, connected *atomic.Bool) (*http.Response, error) {
	var reached atomic.Bool
	if u.isSlow(t) {
		if !u.budget.spend() {
			return nil, errSlow
		}
		defer func() {
			if !reached.Load() {
				u.budget.refund()
			}
		}()
	}
	caller := request.Context()
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	var holdsConnection atomic.Bool
	request = request.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeStart: func() {
			reached.Store(true)
			u.begin(t)
		},
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) { u.end(t, err == nil) },
		GotConn: func(got httptrace.GotConnInfo) {
			reached.Store(true)
			connected.Store(true) // before it can linger
			if !speaksHTTP2(got.Conn) && holdsConnection.CompareAndSwap(false, true) {
				u.begin(t)
			}
		},
	}))
	ended := make(chan responseOrError, 1)
	go func() {
		response, err := sender.Do(request)
		if holdsConnection.Load() {
			u.end(t, err == nil)
		}
		ended <- responseOrError{response, err}
	}()
	select {
	case result := <-ended:
		context.AfterFunc(caller, cancel) // the caller reads the body
		return result.response, result.err
	case <-caller.Done():
	}
	if holdsConnection.Load() && errors.Is(caller.Err(), context.DeadlineExceeded) {
		u.linger(request, cancel, ended)
	} else {
		cancel()
		(<-ended).discard() // only now is it certain whether the request was sent
	}
	return nil, caller.Err()
}

func (u *urgentRequests) linger(request *http.Request, cancel context.CancelFunc, ended <-chan responseOrError) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lingering[request] = cancel
	limit := time.AfterFunc(maxLinger, cancel)
	go func() {
		(<-ended).discard()
		limit.Stop()
		cancel()
		u.mu.Lock()
		defer u.mu.Unlock()
		delete(u.lingering, request)
	}()
}

// close ends the requests that nobody waits for.
func (u *urgentRequests) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, cancel := range u.lingering {
		cancel()
	}
}

func (u *urgentRequests) begin(t target) {
	u.mu.Lock()
	defer u.mu.Unlock()
	open := u.at[t]
	open.count++
	if open.since.IsZero() {
		open.since = time.Now()
	}
	u.at[t] = open
}

func (u *urgentRequests) end(t target, responded bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	open := u.at[t]
	open.count--
	if responded {
		open.since = time.Time{}
	}
	u.at[t] = open
	if open.count <= 0 {
		delete(u.at, t)
	}
}

type responseOrError struct {
	response *http.Response
	err      error
}

// discard reads the response, if there is one, so that its connection can be used again.
func (r responseOrError) discard() {
	if r.err == nil {
		_, _ = io.CopyN(io.Discard, r.response.Body, 1<<20) // only the connection matters
		r.response.Body.Close()
	}
}

func speaksHTTP2(conn net.Conn) bool {
	secure, ok := conn.(*tls.Conn)
	return ok && secure.ConnectionState().NegotiatedProtocol == "h2"
}
