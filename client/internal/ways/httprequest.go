package ways

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// Send sends the result of newRequest over plain HTTP. short marks one of many calls that may share a few HTTP/2
// connections.
func (w *Way) Send(ctx context.Context, kind traffic.Kind, short bool, newRequest func(context.Context) (*http.Request, error)) (*http.Response, error) {
	var route envproxy.Route
	if short {
		endDial := w.all.dials.begin(ctx, w.Target)
		defer endDial()
		if err := ctx.Err(); err != nil {
			return nil, &fault.Error{Err: fault.BlamePause(ctx, err)}
		}
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
			endDial()
			coalesceHTTP2(got.Conn)
		}})
	}
	request, err := newRequest(route.Track(ctx))
	if err != nil {
		return nil, err
	}
	r, err := w.beginRequest(ctx, kind)
	if err != nil {
		request.Body.Close()
		return nil, &fault.Error{Err: fault.BlamePause(ctx, err)}
	}
	sender := http.Client{
		Transport: w.transport(),
		// A redirect would lose the credential or turn a write into a read. fencekv never sends one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, sent, err := r.send(sender, request)
	if err != nil {
		return nil, connectionError(fault.BlamePause(ctx, err), &route, sent)
	}
	_, unwrapped := sender.Transport.(*http.Transport) // a wrapper may do anything before it connects
	w.all.dials.noteProtocol(w.Target, unwrapped && response.ProtoMajor == 2)
	return response, nil
}

// transport returns the transport that the way's pools copy.
func (w *Way) transport() http.RoundTripper {
	all := w.all
	if _, ours := all.Transport.(*fileTransport); !ours && all.dialer == nil {
		return all.Transport
	}
	return all.dialer.transport(CurrentTransport(all.Transport), w.Target)
}

// connectionError returns what an error of net/http means for a try.
func connectionError(err error, route *envproxy.Route, sent bool) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err // drop the method and URL, which the caller knows
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(record.RecordHeader[:]) == "HTTP/" {
		err = http.ErrSchemeMismatch
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return &fault.Error{Err: route.Explain(err), Sent: sent, Final: untrusted}
}

// httpRequest is one try over plain HTTP. It tells its way what happens to it.
type httpRequest struct {
	way       *Way
	pool      *httpPool
	traffic   traffic.Kind
	began     time.Time
	paid      *payment
	responses uint64 // of the pool, when it began

	// Guarded by Set.mu.
	phase requestPhase
}

type requestPhase int

const (
	requestUntraced    requestPhase = iota // the transport has reported nothing, so it may have been sent
	requestDialing                         // it has reached no server
	requestHandshaking                     // it has, but is not sent
	requestSent                            // it has a connection
	requestEnded
)

// send is sender.Do. If that fails, it reports whether the request may have been sent.
func (r *httpRequest) send(sender http.Client, request *http.Request) (response *http.Response, sent bool, err error) {
	caller := request.Context()
	sender.Transport = r.pool.transportLike(sender.Transport)
	request = request.WithContext(httptrace.WithClientTrace(context.WithValue(caller, poolKey{}, r.pool), r.trace()))
	if r.traffic == traffic.Urgent {
		return r.sendUrgent(&sender, request)
	}
	response, err = sender.Do(request)
	return response, r.end(response, hasTimedOut(caller)), err
}

// sendUrgent leaves a request over HTTP/1.1 under way if the caller's time runs out, because to cancel it would
// close its connection. Its response then ends the silence, and frees the connection for the next one.
func (r *httpRequest) sendUrgent(sender *http.Client, request *http.Request) (response *http.Response, sent bool, err error) {
	caller := request.Context()
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	ended := make(chan responseOrError, 1)
	go func() {
		response, err := sender.Do(request.WithContext(ctx))
		ended <- responseOrError{response, err}
	}()
	select {
	case result := <-ended:
		context.AfterFunc(caller, cancel) // the caller reads the body
		return result.response, r.end(result.response, false), result.err
	case <-caller.Done():
	}
	timedOut := hasTimedOut(caller)
	finish := func() (sent bool) {
		result := <-ended
		result.discard()
		return r.end(result.response, timedOut)
	}
	if !errors.Is(caller.Err(), context.DeadlineExceeded) || !r.linger(cancel) {
		cancel()
		return nil, finish(), caller.Err() // only at its end is it certain whether the request was sent
	}
	go func() {
		defer cancel()
		defer time.AfterFunc(traffic.MaxLinger, cancel).Stop()
		finish()
	}()
	return nil, true, caller.Err()
}

// linger hands the request to its pool, if it holds a connection that is worth keeping.
func (r *httpRequest) linger(cancel context.CancelFunc) bool {
	r.way.all.mu.Lock()
	defer r.way.all.mu.Unlock()
	if r.phase != requestSent || r.pool.multiplexed || r.pool.retired {
		return false
	}
	r.pool.lingering[r] = cancel
	return true
}

// end tells the way about the response, which may be nil. It reports whether the request may have been sent.
func (r *httpRequest) end(response *http.Response, timedOut bool) (sent bool) {
	w := r.way
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	delete(r.pool.lingering, r)
	delete(w.urgent.paid, r)
	if r.traffic == traffic.Urgent && r.phase == requestSent {
		w.urgent.end(IsFromNode(response))
	}
	if response != nil {
		w.noteResponse(r, response)
	} else {
		w.noteNoResponse(r, timedOut)
	}
	if r.paid != nil {
		r.pool.sharedUntil = time.Time{}
		w.notify()
	}
	sent = r.phase == requestUntraced || r.phase == requestSent
	r.phase = requestEnded
	return sent
}

func (r *httpRequest) trace() *httptrace.ClientTrace {
	mu, open := &r.way.all.mu, r.way.urgent
	return &httptrace.ClientTrace{
		GetConn: func(string) {
			mu.Lock()
			defer mu.Unlock()
			r.phase = max(r.phase, requestDialing)
		},
		TLSHandshakeStart: func() {
			mu.Lock()
			defer mu.Unlock()
			r.phase = max(r.phase, requestHandshaking)
			if r.traffic == traffic.Urgent {
				open.begin()
			}
		},
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err == nil && r.phase == requestEnded {
				r.pool.hasSpare = true
			}
			if r.traffic == traffic.Urgent {
				open.end(false)
			}
		},
		GotConn: func(got httptrace.GotConnInfo) {
			multiplexed := speaksHTTP2(got.Conn)
			mu.Lock()
			defer mu.Unlock()
			if r.traffic == traffic.Urgent && r.phase < requestSent {
				open.begin()
			}
			r.phase = max(r.phase, requestSent)
			r.pool.multiplexed = multiplexed
		},
	}
}

// hasTimedOut reports whether ctx has ended for lack of a response, and not during a pause of this process.
func hasTimedOut(ctx context.Context) bool {
	err := fault.BlamePause(ctx, ctx.Err())
	if err == nil || errors.Is(err, fault.ErrPaused) {
		return false
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(context.Cause(ctx), fault.ErrSilent)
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
