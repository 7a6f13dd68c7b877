package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// linkCall is one try of a call over a link.
type linkCall struct {
	conn      *linkConn
	deadline  time.Time
	op        link.Op    // of a compact call
	request   *link.Call // belongs to the caller
	lane      *lane
	cost      int
	unhurried bool // see Call
	id        uint32
	done      chan struct{} // gets one value, when the caller may continue

	// lastDeadline replaces deadline if the link is not silent, because the node is then only busy. It may be zero.
	lastDeadline time.Time

	// Guarded by conn.mu.
	received uint64 // conn.received when the call was sent
	woken    bool
	answered bool // head has arrived
	over     bool // see finish

	// The caller may read err after done, and the others if err is nil.
	err    error
	answer Answer
	result link.Result
	node   *link.Node // that sent result
	head   link.Response
	stream *link.Stream
}

func (call *linkCall) isPatient() bool { return !call.lastDeadline.IsZero() }

var errNotCompact = errors.New("the call has no compact form")

// sendCompact sends op in its compact form, and waits for the beginning of the answer.
func (call *linkCall) sendCompact(ctx context.Context, op *Call) error {
	compact := op.compact
	if compact == nil || len(compact.Value) > link.MaxValue || nodes.DifferentStores(op.store, call.conn.store) {
		return errNotCompact
	}
	if compact.RequestID = op.RequestID; op.RequestBase != nil {
		compact.HasBase, compact.Base = true, *op.RequestBase
	}
	payload := compact.Append(make([]byte, 0, 512))
	if len(payload) > link.MaxPayload {
		return errUseHTTP
	}
	call.request = compact
	call.op, call.lane, call.cost = compact.Op, &call.conn.compact, link.Cost(len(payload), 0)
	if call.op == link.Renew || call.op == link.Release {
		call.lane = &call.conn.holders
	}
	alone, err := call.conn.start(ctx, call, link.KindCall, payload)
	if err != nil {
		return err
	}
	return call.wait(ctx, alone)
}

// sendRequest sends r, and waits for the beginning of the answer.
func (call *linkCall) sendRequest(r *http.Request, op *Call) error {
	head := link.Request{Method: r.Method, Target: r.URL.RequestURI(), Length: r.ContentLength, Header: r.Header}
	payload := head.Append(nil)
	// The node would close the link because of a request that it can't parse.
	if unknownLength := r.ContentLength == 0 && r.Body != http.NoBody; unknownLength || len(payload) > link.MaxPayload || head.Parse(payload) != nil {
		r.Body.Close()
		return errUseHTTP
	}
	call.lane, call.cost = &call.conn.requests, link.Cost(len(payload), r.ContentLength)
	if op.Wait > 0 {
		call.lane, call.unhurried = &call.conn.waits, op.unhurried
	}
	alone, err := call.conn.start(r.Context(), call, link.KindRequest, payload)
	if err != nil {
		r.Body.Close()
		return err
	}
	switch {
	case r.ContentLength == 0:
	case r.ContentLength <= link.MaxValue && (op.GetBody == nil || op.inParts()): // it is in memory
		call.queueBody(r)
		if !alone {
			call.conn.frames.FlushSoon()
		}
	default:
		go call.upload(r)
	}
	return call.wait(r.Context(), alone)
}

// queueBody lets a short body leave together with its request, which saves both ends a wake-up. The row
// handover of make bench-peers needs that. The body is too short to ever get a credit.
func (call *linkCall) queueBody(r *http.Request) {
	body := make([]byte, r.ContentLength)
	_, _ = io.ReadFull(r.Body, body) // reading from memory doesn't fail
	call.conn.frames.Queue(link.Frame{Kind: link.KindData, ID: call.id, Payload: body})
}

func (call *linkCall) upload(r *http.Request) {
	defer r.Body.Close()
	if _, err := io.CopyN(call.stream, r.Body, r.ContentLength); err != nil {
		call.abandon(fmt.Errorf("send body: %w", err))
	}
}

func (call *linkCall) wait(ctx context.Context, flush bool) error {
	if flush {
		call.conn.frames.Flush()
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		call.abandon(fault.BlamePause(ctx, ctx.Err()))
		<-call.done
	}
	return call.err
}

func (call *linkCall) abandon(err error) {
	call.conn.mu.Lock()
	defer call.conn.mu.Unlock()
	call.conn.abandon(call, err)
}

// wake lets the caller continue, unless it has already. It needs conn.mu.
func (call *linkCall) wake(err error) {
	if !call.woken {
		call.woken, call.err = true, err
		call.done <- struct{}{}
	}
}

// finish gives err to a caller that waits for the answer or its body. It needs conn.mu.
func (call *linkCall) finish(err error) {
	if call.over {
		return
	}
	call.over = true
	call.conn.wanted--
	if !call.woken {
		call.wake(&fault.Error{Err: err, Sent: true})
	}
	if call.stream != nil {
		call.stream.End(err)
	}
}

// response returns an answer that is not compact. Call done when you no longer read its body.
func (call *linkCall) response(ctx context.Context) (r *http.Response, done func()) {
	stop := context.AfterFunc(ctx, func() { call.abandon(ctx.Err()) })
	return &http.Response{StatusCode: call.head.Status, Header: call.head.Header, Body: call.stream}, func() {
		stop()
		call.abandon(context.Canceled)
	}
}
