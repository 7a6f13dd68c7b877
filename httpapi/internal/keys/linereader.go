package keys

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// lineReader reads a body of any length line by line, while the answer is being sent. The caller has as
// long for each line as for a whole body otherwise.
type lineReader struct {
	lines    *bufio.Reader
	body     *timedBody
	timeout  time.Duration // for a line
	draining context.Context
	stop     func() bool // ends the wait for a shutdown
	number   int         // of the last line that was read, from 1
	failed   bool        // the rest of the body can't be read
}

// newLineReader returns a reader for the body of c. Call it before the answer begins.
func newLineReader(draining context.Context, w http.ResponseWriter, c *call.Call) *lineReader {
	body := &timedBody{body: c.Body, control: http.NewResponseController(w), ended: c.ContentLength == int64(len(c.Data))}
	r := &lineReader{lines: bufio.NewReader(body), body: body, timeout: c.BodyTimeout, draining: draining}
	r.stop = context.AfterFunc(draining, body.interrupt) // a shutdown must not wait for more lines
	if c.Header.Get("Expect") != "" {
		r.lines.Peek(1) // sends 100 Continue, which is too late once the answer has begun
	}
	return r
}

// read makes the next line that is not empty the body of into. It returns io.EOF after the last one, which
// needs no newline. It skips a line that is longer than most, or for which there is no memory, and
// returns why.
func (r *lineReader) read(into *call.Call, most int64) error {
	r.body.allow(r.timeout)
	for {
		r.number++
		if err := r.readAny(into, most); err != nil || len(bytes.TrimSpace(into.Data)) > 0 {
			return err
		}
		into.ReleaseBody()
	}
}

func (r *lineReader) readAny(into *call.Call, most int64) (refusal error) {
	for length := int64(0); ; {
		piece, err := r.lines.ReadSlice('\n')
		length += int64(len(piece))
		if refusal == nil && length > most {
			refusal = call.TooLarge(most)
		}
		if refusal == nil {
			refusal = into.Ticket.HoldBody(length)
		}
		if refusal == nil {
			into.Data = append(into.Data, piece...)
		} else {
			into.ReleaseBody()
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && length == 0:
			return io.EOF
		case err == nil, errors.Is(err, io.EOF):
			return refusal
		}
		r.failed = true
		if r.draining.Err() != nil {
			return problem.ErrDraining
		}
		return &problem.Problem{Code: wire.CodeNotReady, Detail: fmt.Sprintf("the line ended early or did not arrive within %s", r.timeout)}
	}
}

// close keeps the server from waiting for the rest of the body.
func (r *lineReader) close() {
	r.stop()
	r.body.interrupt()
}

// timedBody sets the deadlines for reading a body, but none after its end. net/http then reads on to
// notice when the caller hangs up, and would mistake a deadline for that.
type timedBody struct {
	body    io.Reader
	control *http.ResponseController

	mu          sync.Mutex // guards the fields below, and the deadline
	ended       bool
	interrupted bool
}

// Read implements io.Reader.
func (b *timedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if errors.Is(err, io.EOF) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.ended = true
		b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

// allow gives reads so much time from now on.
func (b *timedBody) allow(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended && !b.interrupted {
		b.control.SetReadDeadline(time.Now().Add(d))
	}
}

// interrupt ends all reads that would have to wait.
func (b *timedBody) interrupt() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended && !b.interrupted {
		b.control.SetReadDeadline(time.Now())
	}
	b.interrupted = true
}
