package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// batchWindow and batchBytes limit the lines of one batch that are under way at once.
	batchWindow = 64
	batchBytes  = 4 << 20
	// maxLineSuffix is how much a line adds to the request ID of its batch.
	maxLineSuffix = len(".4294967295")
)

// serveBatch reads a write from each line, and answers each with a line, in order.
//
// Every line is a request with its own log entry, rights and limits. Its ID is that of the batch, a dot
// and its number, so a batch that is sent again runs nothing twice. Many lines are under way at once,
// but those of one key or one sequence follow each other. No line begins after one that is not
// decided. It would otherwise overtake that one when the batch is sent again.
func (h *Handler) serveBatch(w http.ResponseWriter, c *call) error {
	if c.who.Principal == fsm.Anonymous { // can't have the right to write
		return refuse(wire.CodeUnauthenticated)
	}
	if err := checkMediaType(c.Header, wire.TypeLines); err != nil {
		return err
	}
	if len(c.requestID)+maxLineSuffix > wire.MaxRequestIDBytes {
		return invalid(wire.HeaderIdempotencyKey, "must leave %d bytes for the number of a line", maxLineSuffix)
	}
	if _, err := c.request(); err != nil {
		return err
	}
	if c.ContentLength > 0 && c.ContentLength <= h.wholeBatch && h.proxies.mayHaveCarried(c.Request) {
		// nginx stops sending a body when the answer begins.
		if err := c.readBody(w, h.wholeBatch); err != nil {
			return err
		}
		c.Body = io.NopCloser(bytes.NewReader(c.body))
	}
	// Without this, HTTP/1.1 does not answer before it has read the body. With it, the unread rest of a
	// body would be taken for the next request.
	if err := http.NewResponseController(w).EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	closeAfter(w, c.Request)
	more, giveBack := c.ticket.Borrow(c.permission.limits, batchWindow-1)
	defer giveBack()
	b := &batch{
		h: h, call: c, window: 1 + int(more), toAnswer: make(chan *batchLine, batchWindow),
		// A read that times out ends the context of the request, but must not end lines that are under way.
		request: c.WithContext(context.WithoutCancel(c.Context())),
	}
	lines := newLineReader(h.draining, w, c)
	defer lines.close()

	header := w.Header()
	header[wire.HeaderOutcome], header[wire.HeaderReplayed] = outcomes[wire.Applied], booleans[false] // each line has its own
	header.Set("Content-Type", wire.TypeLines)
	h.proxies.setHeader(header, c.Request)
	w.WriteHeader(http.StatusOK)
	var answers sync.WaitGroup
	answers.Go(func() { b.sendAnswers(w) })
	defer answers.Wait()
	defer close(b.toAnswer)
	b.startLines(lines)
	return nil
}

// batch is one request of serveBatch.
type batch struct {
	h        *Handler
	request  *http.Request
	toAnswer chan *batchLine         // in order
	stopped  atomic.Pointer[problem] // the answer to all lines that have not begun

	// Owned by startLines.
	call      *call
	window    int
	open      []*batchLine // may still be under way; the oldest first
	openBytes int
}

// batchLine is one write. It is an http.ResponseWriter, so that it gets the same answer as a single request.
type batchLine struct {
	number int
	size   int
	call   *call
	line   wire.BatchLine
	op     fsm.Op
	done   chan struct{} // closed when the fields below are set

	header http.Header
	status int
	answer bytes.Buffer
}

func (l *batchLine) Header() http.Header         { return l.header }
func (l *batchLine) WriteHeader(status int)      { l.status = status }
func (l *batchLine) Write(b []byte) (int, error) { return l.answer.Write(b) }

// startLines starts each line as soon as there is room for it.
func (b *batch) startLines(lines *lineReader) {
	for {
		b.awaitRoom()
		l := &batchLine{done: make(chan struct{}), header: http.Header{}, call: &call{
			Request: b.request, route: b.call.route, who: b.call.who, ticket: b.call.ticket.Part(),
		}}
		err := lines.read(l.call, 2*b.h.node.Settings().MaxValue+maxJSONBody)
		if errors.Is(err, io.EOF) {
			return
		}
		l.number, l.call.requestID = lines.number, b.call.requestID+"."+strconv.Itoa(lines.number)
		last := lines.failed
		if refusal := b.h.access.require(b.call); refusal != nil { // the credential has ended meanwhile
			err, last = refusal, true
		}
		b.toAnswer <- l
		if err == nil {
			err = b.start(l)
		}
		if err != nil {
			b.finish(l, err)
		}
		if last {
			return
		}
	}
}

// awaitRoom waits until another line may be under way.
func (b *batch) awaitRoom() {
	for len(b.open) >= b.window || b.openBytes >= batchBytes {
		<-b.open[0].done
		b.openBytes -= b.open[0].size
		b.open = slices.Delete(b.open, 0, 1)
	}
}

// start applies l in the background, or returns why not.
func (b *batch) start(l *batchLine) error {
	if p := b.stopped.Load(); p != nil {
		b.h.gate.PaceRefusal()
		return p
	}
	if err := b.h.awaitAdmission(b.call); err != nil { // one more write of the batch
		return err
	}
	if err := l.parse(); err != nil {
		return err
	}
	if err := l.call.ticket.Enter(); err != nil {
		return err
	}
	var earlier []chan struct{}
	for _, other := range b.open {
		if l.follows(other) {
			earlier = append(earlier, other.done)
		}
	}
	l.size = len(l.call.body)
	b.open, b.openBytes = append(b.open, l), b.openBytes+l.size
	go func() {
		for _, done := range earlier {
			<-done
		}
		b.finish(l, b.apply(l))
	}()
	return nil
}

func (l *batchLine) parse() (err error) {
	if err := decodeJSON(l.call.body, &l.line); err != nil {
		return err
	}
	if l.line.Op != wire.OpPut && l.line.Op != wire.OpDelete {
		return invalid("op", "must be put or delete")
	}
	if l.op, err = txnOp(&l.line.TxnOp, ""); err != nil {
		return err
	}
	switch op := l.op.(type) {
	case *fsm.Put:
		op.Token, op.Sequence = l.line.Token, l.line.Sequence
	case *fsm.Delete:
		op.Token, op.Sequence = l.line.Token, l.line.Sequence
	}
	l.line.Value, l.call.arg = wire.Value{}, l.line.Key // op has its own copy of the value
	l.call.needs, err = onKey(fsm.RightWrite)(l.call)
	return err
}

// follows reports whether l must wait for an earlier line.
func (l *batchLine) follows(earlier *batchLine) bool {
	a, b := &l.line, &earlier.line
	return a.Key == b.Key || a.Sequence != 0 && b.Sequence != 0 && a.Token == b.Token
}

// apply answers l with the decision of the store, or returns the problem to answer with.
func (b *batch) apply(l *batchLine) (err error) {
	defer func() { // net/http does this only for its own goroutines
		if p := recover(); p != nil {
			b.h.log.Error("panic in a batch", "panic", p, "stack", string(debug.Stack()))
			err = &problem{code: wire.CodeOutcomeUnknown, unknown: true}
		}
	}()
	if p := b.stopped.Load(); p != nil {
		return p
	}
	if err := b.h.access.require(l.call); err != nil {
		return err
	}
	return b.h.submit(l, l.call, l.op)
}

// finish ends l. If err is not nil, it is the answer.
func (b *batch) finish(l *batchLine, err error) {
	if err != nil {
		err = b.h.answers.doubtAccessRefusal(l.call, err)
		p := asProblem(err)
		b.h.answers.audit.addProblem(l.call, p)
		b.h.answers.sendProblem(l, b.request, err)
		if stop := problemAfter(l, p.code); stop != nil {
			b.stopped.CompareAndSwap(nil, stop)
		}
	}
	l.call.release()
	l.op = nil
	close(l.done)
}

// problemAfter returns the answer to the lines after l, if its code means that the store has not decided
// on it. Otherwise it returns nil.
func problemAfter(l *batchLine, code wire.Code) *problem {
	switch {
	case code == wire.CodeStorageLow:
		return &problem{code: code, detail: fmt.Sprintf("the disk was too full for line %d, so this line was not tried. Deletes still work if you send them alone", l.number)}
	case l.status >= http.StatusInternalServerError, l.status == http.StatusTooManyRequests, l.status == http.StatusUnauthorized,
		code == wire.CodeClusterConflict, code == wire.CodeRemovedFromCluster:
		return &problem{code: wire.CodeNotReady, detail: fmt.Sprintf("line %d is not decided, so this line was not tried. Send the batch again with the same request ID", l.number)}
	}
	return nil
}

// sendAnswers sends the answers in order. It holds none back while it waits for the next one.
func (b *batch) sendAnswers(w http.ResponseWriter) {
	sender := newPieceSender(w)
	defer sender.end()
	for {
		if len(b.toAnswer) == 0 {
			sender.flush()
		}
		l, more := <-b.toAnswer
		if !more {
			return
		}
		select {
		case <-l.done:
		default:
			sender.flush()
			<-l.done
		}
		sender.write(appendJSON(nil, &wire.BatchResult{Line: l.number, Status: l.status, Answer: l.answer.Bytes()}))
	}
}
