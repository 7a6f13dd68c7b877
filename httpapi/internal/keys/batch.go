package keys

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
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// batchWindow and batchBytes limit the lines of one batch that are under way at once.
	batchWindow = 64
	batchBytes  = 4 << 20
	// maxLineSuffix is how much a line adds to the request ID of its batch.
	maxLineSuffix = len(".4294967295")
)

// ServeBatch reads a write from each line, and answers each with a line, in order.
//
// Every line is a request with its own log entry, rights and limits. Its ID is that of the batch, a dot
// and its number, so a batch that is sent again runs nothing twice. Many lines are under way at once,
// but those of one key or one sequence follow each other. No line begins after one that is not
// decided. It would otherwise overtake that one when the batch is sent again.
func (h *Handlers) ServeBatch(w http.ResponseWriter, c *call.Call) error {
	if c.Who.Principal == fsm.Anonymous { // can't have the right to write
		return problem.New(wire.CodeUnauthenticated)
	}
	if err := call.CheckMediaType(c.Header, wire.TypeLines); err != nil {
		return err
	}
	if len(c.RequestID)+maxLineSuffix > wire.MaxRequestIDBytes {
		return problem.Invalid(wire.HeaderIdempotencyKey, "must leave %d bytes for the number of a line", maxLineSuffix)
	}
	if _, err := c.StoreRequest(); err != nil {
		return err
	}
	if c.ContentLength > 0 && c.ContentLength <= h.WholeBatch && h.Answers.Proxies.MayHaveCarried(c.Request) {
		// nginx stops sending a body when the answer begins.
		if err := c.ReadBody(w, h.WholeBatch); err != nil {
			return err
		}
		c.ReplaceBody(io.NopCloser(bytes.NewReader(c.Data)))
	}
	// Without this, HTTP/1.1 does not answer before it has read the body. With it, the unread rest of a
	// body would be taken for the next request.
	if err := http.NewResponseController(w).EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	call.CloseAfter(w, c.Request)
	more, giveBack := c.Ticket.Borrow(c.Permission.Limits, batchWindow-1)
	defer giveBack()
	b := &batch{
		h: h, call: c, window: 1 + int(more), toAnswer: make(chan *batchLine, batchWindow),
		// A read that times out ends the context of the request, but must not end lines that are under way.
		request: c.WithContext(context.WithoutCancel(c.Context())),
	}
	lines := newLineReader(h.Draining, w, c)
	defer lines.close()

	header := w.Header()
	header[wire.HeaderOutcome], header[wire.HeaderReplayed] = call.Outcomes[wire.Applied], call.Booleans[false] // each line has its own
	header.Set("Content-Type", wire.TypeLines)
	h.Answers.Proxies.SetHeader(header, c.Request)
	w.WriteHeader(http.StatusOK)
	var answers sync.WaitGroup
	answers.Go(func() { b.sendAnswers(w) })
	defer answers.Wait()
	defer close(b.toAnswer)
	b.startLines(lines)
	return nil
}

// batch is one request of ServeBatch.
type batch struct {
	h        *Handlers
	request  *http.Request
	toAnswer chan *batchLine                 // in order
	stopped  atomic.Pointer[problem.Problem] // the answer to all lines that have not begun

	// Owned by startLines.
	call      *call.Call
	window    int
	open      []*batchLine // may still be under way; the oldest first
	openBytes int
}

// batchLine is one write. It is an http.ResponseWriter, so that it gets the same answer as a single request.
type batchLine struct {
	number int
	size   int
	call   *call.Call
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
		l := &batchLine{done: make(chan struct{}), header: http.Header{}, call: &call.Call{
			Request: b.request, Route: b.call.Route, Who: b.call.Who, Ticket: b.call.Ticket.Part(),
		}}
		err := lines.read(l.call, 2*b.h.Node.Settings().MaxValue+call.MaxJSONBody)
		if errors.Is(err, io.EOF) {
			return
		}
		l.number, l.call.RequestID = lines.number, b.call.RequestID+"."+strconv.Itoa(lines.number)
		last := lines.failed
		if refusal := b.h.Access.Require(b.call); refusal != nil { // the credential has ended meanwhile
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
		b.h.Gate.PaceRefusal()
		return p
	}
	if err := b.h.Access.AwaitAdmission(b.call); err != nil { // one more write of the batch
		return err
	}
	if err := l.parse(); err != nil {
		return err
	}
	if err := l.call.Ticket.Enter(); err != nil {
		return err
	}
	var earlier []chan struct{}
	for _, other := range b.open {
		if l.follows(other) {
			earlier = append(earlier, other.done)
		}
	}
	l.size = len(l.call.Data)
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
	if err := call.DecodeJSON(l.call.Data, &l.line); err != nil {
		return err
	}
	if l.line.Op != wire.OpPut && l.line.Op != wire.OpDelete {
		return problem.Invalid("op", "must be put or delete")
	}
	if l.op, err = call.TxnOp(&l.line.TxnOp, ""); err != nil {
		return err
	}
	switch op := l.op.(type) {
	case *fsm.Put:
		op.Token, op.Sequence = l.line.Token, l.line.Sequence
	case *fsm.Delete:
		op.Token, op.Sequence = l.line.Token, l.line.Sequence
	}
	l.line.Value, l.call.Arg = wire.Value{}, l.line.Key // op has its own copy of the value
	key, err := l.call.Key()
	l.call.Needs = l.call.NeedsIn(key, fsm.RightWrite)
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
			b.h.Log.Error("panic in a batch", "panic", p, "stack", string(debug.Stack()))
			err = &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true}
		}
	}()
	if p := b.stopped.Load(); p != nil {
		return p
	}
	if err := b.h.Access.Require(l.call); err != nil {
		return err
	}
	return b.h.Submitter.Submit(l, l.call, l.op)
}

// finish ends l. If err is not nil, it is the answer.
func (b *batch) finish(l *batchLine, err error) {
	if err != nil {
		err = b.h.Answers.DoubtAccessRefusal(l.call, err)
		p := problem.Of(err)
		b.h.Answers.Audit.AddProblem(l.call, p)
		b.h.Answers.SendProblem(l, l.call, err)
		if stop := problemAfter(l, p.Code); stop != nil {
			b.stopped.CompareAndSwap(nil, stop)
		}
	}
	l.call.Release()
	l.op = nil
	close(l.done)
}

// problemAfter returns the answer to the lines after l, if its code means that the store has not decided
// on it. Otherwise it returns nil.
func problemAfter(l *batchLine, code wire.Code) *problem.Problem {
	switch {
	case code == wire.CodeStorageLow:
		return &problem.Problem{Code: code, Detail: fmt.Sprintf("the disk was too full for line %d, so this line was not tried. Deletes still work if you send them alone", l.number)}
	case l.status >= http.StatusInternalServerError, l.status == http.StatusTooManyRequests, l.status == http.StatusUnauthorized,
		code == wire.CodeClusterConflict, code == wire.CodeRemovedFromCluster:
		return &problem.Problem{Code: wire.CodeNotReady, Detail: fmt.Sprintf("line %d is not decided, so this line was not tried. Send the batch again with the same request ID", l.number)}
	}
	return nil
}

// sendAnswers sends the answers in order. It holds none back while it waits for the next one.
func (b *batch) sendAnswers(w http.ResponseWriter) {
	sender := call.NewPieceSender(w)
	defer sender.End()
	for {
		if len(b.toAnswer) == 0 {
			sender.Flush()
		}
		l, more := <-b.toAnswer
		if !more {
			return
		}
		select {
		case <-l.done:
		default:
			sender.Flush()
			<-l.done
		}
		sender.Write(call.AppendJSON(nil, &wire.BatchResult{Line: l.number, Status: l.status, Answer: l.answer.Bytes()}))
	}
}
