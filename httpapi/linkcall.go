package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// linkCall is a call on a link. This file passes it to the HTTP handlers. compact.go has the
// shortcut for the frequent ones.
type linkCall struct {
	conn *linkConn
	id   uint32
	cost int

	pending cluster.Call // owned by the goroutine that reads frames

	// Guarded by conn.mu.
	canceled bool
	stream   *link.Stream       // nil until respond
	stop     context.CancelFunc // ends the context of respond

	// Only for the shortcut. They pass from goroutine to goroutine with the call.
	op       link.Op
	call     call.Call
	counted  atomic.Bool // in the limits of the node, until release
	start    time.Time
	command  *fsm.Command
	decision *fsm.Decision
	state    *fsm.State
	ageMs    *int64 // of state, if the read is stale
	err      error
}

// cancel does what hanging up does to an HTTP request.
func (c *linkCall) cancel() {
	c.conn.mu.Lock()
	c.canceled = true
	c.stopIfCanceled()
	c.conn.mu.Unlock()
	if c.pending != nil {
		c.pending.Withdraw(context.Canceled)
	}
}

func (c *linkCall) stopIfCanceled() {
	if c.canceled && c.stream != nil {
		c.stream.End(context.Canceled)
		c.stop()
	}
}

// startExpanded serves a compact call as the HTTP request that it means.
func (c *linkCall) startExpanded(compact *link.Call) {
	method, _ := compact.Op.Route()
	path, query, header, body := compact.HTTP()
	c.startRequest(link.Request{Method: method, Target: path + "?" + query.Encode(), Header: header}, body)
}

// startRequest serves an HTTP request. Its body is given, or head announces it.
func (c *linkCall) startRequest(head link.Request, body []byte) {
	c.respond(head.Length, func(ctx context.Context, w *linkResponse) {
		h := c.conn.h
		target, err := url.ParseRequestURI(head.Target)
		r := c.conn.newRequest(head.Method, cmp.Or(target, new(url.URL)), head.Header).WithContext(ctx)
		r.Body, r.ContentLength = w.stream, head.Length
		if len(body) > 0 {
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		}
		if err != nil || !link.Carries(target.EscapedPath()) {
			c.conn.noise.Add(1)
			h.answers.SetCommonHeaders(w, r.Method)
			refused := h.newCall(r)
			defer refused.Release()
			h.answers.Refuse(w, &refused, &problem.Problem{Code: wire.CodeRouteNotFound, Detail: "a link does not carry this route. Use plain HTTP"})
			return
		}
		h.ServeHTTP(w, r)
	})
}

// respond runs serve in a new goroutine, like net/http does, and then ends the call. The client may
// send a body of the given length.
func (c *linkCall) respond(length int64, serve func(context.Context, *linkResponse)) {
	l, now := c.conn, time.Now()
	w := &linkResponse{call: c, header: http.Header{}, stream: link.NewStream(l.frames, c.id, length)}
	w.stream.ReadDeadline, w.stream.WriteDeadline = now.Add(call.RequestTimeout), now.Add(call.AnswerTimeout)
	ctx, stop := context.WithCancel(l.upgrade.Context())
	l.mu.Lock()
	c.stream, c.stop = w.stream, stop
	c.stopIfCanceled()
	l.mu.Unlock()
	go func() {
		last := link.KindAbort
		defer func() {
			if p := recover(); p != nil && p != http.ErrAbortHandler {
				c.logPanic(p)
			}
			stop()
			l.remove(c)
			l.frames.Send(link.Frame{Kind: last, ID: c.id})
		}()
		serve(ctx, w)
		if w.FlushError() == nil && w.isComplete() {
			last = link.KindEnd
		}
	}()
}

func (c *linkCall) logPanic(p any) {
	c.conn.h.log.Error("panic in a call", "panic", p, "stack", string(debug.Stack()))
}

// linkResponse is the http.ResponseWriter of a call on a link. Like net/http, it keeps a short answer
// until it is flushed. So a stranger who doesn't read can't block a handler before Call.Finish counts it.
type linkResponse struct {
	call    *linkCall
	stream  *link.Stream
	header  http.Header
	begun   bool
	head    []byte // the payload of the Response, until it is sent
	short   []byte // the part of the body that waits with head
	written int
	err     error
}

func (w *linkResponse) Header() http.Header { return w.header }

func (w *linkResponse) WriteHeader(status int) {
	if w.begun {
		return
	}
	w.begun = true
	switch status {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge:
		w.call.conn.noise.Add(1)
	}
	if w.header.Get("Connection") == "close" {
		w.call.conn.beginClosing()
	}
	head := link.Response{Status: status, Header: w.header}
	w.head = head.Append(make([]byte, 0, 512))
}

func (w *linkResponse) Write(p []byte) (n int, err error) {
	if w.WriteHeader(http.StatusOK); w.head != nil && len(w.short)+len(p) <= call.BufferedByServer {
		w.short = append(w.short, p...)
		return len(p), nil
	}
	if w.FlushError() == nil {
		n, w.err = w.stream.Write(p)
		w.written += n
	}
	return n, w.err
}

// isComplete reports whether the whole body was sent. A part of a value must not look like a value.
func (w *linkResponse) isComplete() bool {
	length := w.header.Get("Content-Length")
	return length == "" || length == strconv.Itoa(w.written)
}

// The methods below are for http.ResponseController.

func (w *linkResponse) FlushError() error {
	if w.WriteHeader(http.StatusOK); w.head != nil {
		w.call.conn.frames.Send(link.Frame{Kind: link.KindResponse, ID: w.call.id, Payload: w.head})
		w.written, w.err = w.stream.Write(w.short)
		w.head, w.short = nil, nil
	}
	return w.err
}

func (w *linkResponse) SetReadDeadline(t time.Time) error {
	w.stream.ReadDeadline = t
	return nil
}

func (w *linkResponse) SetWriteDeadline(t time.Time) error {
	w.stream.WriteDeadline = t
	return nil
}
