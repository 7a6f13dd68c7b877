package links

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Call is one try of a call over a link. After a compact result it may be used again.
type Call struct {
	Conn    *Conn
	Request *link.Call // of a compact call; belongs to the caller
	// LastDeadline replaces the deadline if the link is not silent, because the node is then only busy. Set it
	// before the call is sent, or leave it zero.
	LastDeadline time.Time

	// The caller may read these if HasResult is true.
	Result link.Result
	Node   *link.Node // that sent Result

	sent, deadline time.Time
	op             link.Op // of a compact call
	lane           *lane
	cost           int
	unhurried      bool // see RequestOptions
	id             uint32
	done           chan struct{} // gets one value, when the caller may continue

	// Guarded by Conn.mu.
	received uint64 // Conn.received when the call was sent
	woken    bool
	answered bool // head has arrived
	over     bool // see finish

	// The caller may read err after done, and the others if err is nil.
	err     error
	compact bool // the response is Result
	head    link.Response
	stream  *link.Stream
}

// Reset prepares call for a try on conn that began at sent.
func (call *Call) Reset(conn *Conn, sent, deadline time.Time) {
	if call.done == nil {
		call.done = make(chan struct{}, 1)
	}
	*call = Call{Conn: conn, sent: sent, deadline: deadline, done: call.done}
}

// Deadline returns when the call times out.
func (call *Call) Deadline() time.Time { return call.deadline }

// HasResult reports whether a call that has ended without an error has a Result. If not, it has a Response.
func (call *Call) HasResult() bool { return call.compact }

func (call *Call) isPatient() bool { return !call.LastDeadline.IsZero() }

// SendCompact sends a call in its compact form, and waits for the beginning of the response.
func (call *Call) SendCompact(ctx context.Context, compact *link.Call) error {
	payload := compact.Append(make([]byte, 0, 512))
	if len(payload) > link.MaxPayload {
		return ErrUseHTTP
	}
	call.setCompact(compact, payload)
	alone, err := call.Conn.start(ctx, call, link.KindCall, payload)
	if err != nil {
		return err
	}
	return call.wait(ctx, alone)
}

// TryQueue queues a short compact call if it has a place at once. Many can so leave with one Conn.Flush. Wait for
// each with Await or Wait.
func (call *Call) TryQueue(compact *link.Call) bool {
	c, payload := call.Conn, compact.Append(make([]byte, 0, 256))
	call.setCompact(compact, payload)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retired.Load() || !call.lane.fits(call) {
		return false
	}
	c.queue(call, link.KindCall, payload)
	return true
}

func (call *Call) setCompact(compact *link.Call, payload []byte) {
	call.Request = compact
	call.op, call.lane, call.cost = compact.Op, &call.Conn.compact, link.Cost(len(payload), 0)
	if call.op == link.Renew || call.op == link.Release {
		call.lane = &call.Conn.holders
	}
}

// Await waits for the response to a queued call. If late is closed first, the call continues, and ended is false.
func (call *Call) Await(late <-chan struct{}) (ended bool, err error) {
	if len(call.done) > 0 { // much cheaper than select
		<-call.done
		return true, call.err
	}
	select {
	case <-call.done:
		return true, call.err
	case <-late:
		return false, nil
	}
}

// Wait waits for the response to a queued call. If ctx ends first, it gives the call up.
func (call *Call) Wait(ctx context.Context) error { return call.wait(ctx, false) }

// RequestOptions say what an HTTP request doesn't show.
type RequestOptions struct {
	Waits     bool // the node may wait for something before it responds
	Unhurried bool // it gets no pings during that wait
	InMemory  bool // reading the body neither blocks nor fails
}

// SendRequest sends r, and waits for the beginning of the response.
func (call *Call) SendRequest(r *http.Request, o RequestOptions) error {
	head := link.Request{Method: r.Method, Target: r.URL.RequestURI(), Length: r.ContentLength, Header: r.Header}
	payload := head.Append(nil)
	// The node would close the link because of a request that it can't parse.
	if unknownLength := r.ContentLength == 0 && r.Body != http.NoBody; unknownLength || len(payload) > link.MaxPayload || head.Parse(payload) != nil {
		r.Body.Close()
		return ErrUseHTTP
	}
	call.lane, call.cost = &call.Conn.requests, link.Cost(len(payload), r.ContentLength)
	if o.Waits {
		call.lane, call.unhurried = &call.Conn.waits, o.Unhurried
	}
	alone, err := call.Conn.start(r.Context(), call, link.KindRequest, payload)
	if err != nil {
		r.Body.Close()
		return err
	}
	switch {
	case r.ContentLength == 0:
	case r.ContentLength <= link.MaxValue && o.InMemory:
		call.queueBody(r)
		if !alone {
			call.Conn.frames.FlushSoon()
		}
	default:
		go call.upload(r)
	}
	return call.wait(r.Context(), alone)
}

// queueBody lets a short body leave together with its request, which saves both ends a wake-up. The quick
// handover of a lock needs that. The body is too short to ever get a credit.
func (call *Call) queueBody(r *http.Request) {
	body := make([]byte, r.ContentLength)
	_, _ = io.ReadFull(r.Body, body) // reading from memory doesn't fail
	call.Conn.frames.Queue(link.Frame{Kind: link.KindData, ID: call.id, Payload: body})
}

func (call *Call) upload(r *http.Request) {
	defer r.Body.Close()
	if _, err := io.CopyN(call.stream, r.Body, r.ContentLength); err != nil {
		call.abandon(fmt.Errorf("send body: %w", err))
	}
}

func (call *Call) wait(ctx context.Context, flush bool) error {
	if flush {
		call.Conn.frames.Flush()
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		call.abandon(fault.BlamePause(ctx, ctx.Err()))
		<-call.done
	}
	return call.err
}

func (call *Call) abandon(err error) {
	call.Conn.mu.Lock()
	defer call.Conn.mu.Unlock()
	call.Conn.abandon(call, err)
}

// wake lets the caller continue, unless it has already. It needs Conn.mu.
func (call *Call) wake(err error) {
	if !call.woken {
		call.woken, call.err = true, err
		call.done <- struct{}{}
	}
}

// finish gives err to a caller that waits for the answer or its body. It needs Conn.mu.
func (call *Call) finish(err error) {
	if call.over {
		return
	}
	call.over = true
	call.Conn.wanted--
	if !call.woken {
		call.wake(&fault.Error{Err: err, Sent: true})
	}
	if call.stream != nil {
		call.stream.End(err)
	}
}

// Response returns a response that is not compact. Call done when you no longer read its body.
func (call *Call) Response(ctx context.Context) (r *http.Response, done func()) {
	stop := context.AfterFunc(ctx, func() { call.abandon(ctx.Err()) })
	return &http.Response{StatusCode: call.head.Status, Header: call.head.Header, Body: call.stream}, func() {
		stop()
		call.abandon(context.Canceled)
	}
}
