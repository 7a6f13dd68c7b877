package link

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"sync"
	"time"
)

// Stream carries the two bodies of one call in pieces. A sender is at most Window bytes ahead of its
// reader. So a body that nobody reads stops only its own sender. One goroutine may read, and one
// may write.
type Stream struct {
	// The deadlines belong to the goroutines that read and write. Zero means none.
	ReadDeadline, WriteDeadline time.Time

	conn               *Conn
	id                 uint32
	readable, writable chan struct{}

	mu       sync.Mutex // guards the fields below
	in       bytes.Buffer
	borrowed *longBuffer // the memory of in, if it is from longBuffers
	missing  int64       // bytes that have not arrived yet
	consumed int         // bytes that were read since the last credit
	dropping bool        // nobody reads any more
	credit   int         // bytes that may be sent
	err      error       // see End
}

// longBuffer is enough for any body. A bytes.Buffer reuses its space only while it is half empty.
type longBuffer [2 * Window]byte

// longBuffers saves a third of the garbage of a list.
var longBuffers = sync.Pool{New: func() any { return new(longBuffer) }}

// NewStream returns the stream of a call. It receives up to length bytes.
func NewStream(conn *Conn, id uint32, length int64) *Stream {
	return &Stream{conn: conn, id: id, missing: length, credit: Window, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

// Receive processes a frame of KindData or KindCredit. It never waits.
func (s *Stream) Receive(f Frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.Kind == KindCredit {
		payload := fields{rest: f.Payload}
		s.credit += int(payload.numberUpTo(uint64(Window - s.credit)))
		signal(s.writable)
		return payload.end()
	}
	n := len(f.Payload)
	if int64(n) > s.missing || s.in.Len()+s.consumed+n > Window {
		return ErrProtocol
	}
	if !s.dropping && s.err == nil {
		s.missing -= int64(n)
		s.in.Write(f.Payload)
		signal(s.readable)
	}
	return nil
}

// End makes Write fail with err, and Read too after the bytes that have arrived. The first call counts.
func (s *Stream) End(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = cmp.Or(s.err, err)
	signal(s.readable)
	signal(s.writable)
}

// Close drops the rest of the incoming body. Write still works.
func (s *Stream) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.in, s.dropping = bytes.Buffer{}, true
	signal(s.readable)
	return nil
}

// Read reads the incoming body.
func (s *Stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.in.Len() == 0 {
		switch {
		case s.dropping:
			return 0, cmp.Or(s.err, io.ErrClosedPipe)
		case s.missing == 0:
			return 0, io.EOF
		case s.err != nil:
			if s.borrowed != nil { // nothing arrives any more
				longBuffers.Put(s.borrowed)
				s.in, s.borrowed = bytes.Buffer{}, nil
			}
			return 0, s.err
		case !s.await(s.readable, s.ReadDeadline):
			return 0, os.ErrDeadlineExceeded
		}
	}
	n, err := s.in.Read(p)
	if s.consumed += n; s.consumed >= 2*MaxPayload && s.err == nil {
		s.conn.Send(Frame{Kind: KindCredit, ID: s.id, Payload: appendNumbers(nil, uint64(s.consumed))})
		s.consumed = 0
	}
	return n, err
}

// Expect makes room for an incoming body of so many bytes, so that the buffer need not grow.
func (s *Stream) Expect(length int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if length <= Window || s.in.Len() > 0 {
		s.in.Grow(min(length, Window))
		return
	}
	s.borrowed = longBuffers.Get().(*longBuffer)
	s.in = *bytes.NewBuffer(s.borrowed[:0])
}

// ReadShort waits until the incoming body has ended, and returns it without a copy. It sends no credit,
// so the body must not be longer than Window.
func (s *Stream) ReadShort() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil {
		if !s.await(s.readable, s.ReadDeadline) {
			return nil, os.ErrDeadlineExceeded
		}
	}
	if s.err != io.EOF {
		return nil, s.err
	}
	body := s.in.Bytes()
	s.in, s.borrowed = bytes.Buffer{}, nil
	return body, nil
}

// Write sends a part of the outgoing body. Frames of other calls get between its pieces.
func (s *Stream) Write(p []byte) (sent int, err error) {
	for sent < len(p) {
		n, err := s.useCredit(min(len(p)-sent, MaxPayload))
		if err == nil {
			err = s.sendPiece(p[sent : sent+n])
		}
		if err != nil {
			return sent, err
		}
		sent += n
	}
	return sent, nil
}

// sendPiece queues a piece when its turn comes, unless that is after the deadline.
func (s *Stream) sendPiece(piece []byte) error {
	s.conn.pieces.Lock()
	defer s.conn.pieces.Unlock()
	s.conn.Pace()
	if !s.WriteDeadline.IsZero() && time.Now().After(s.WriteDeadline) {
		return os.ErrDeadlineExceeded
	}
	s.conn.Send(Frame{Kind: KindData, ID: s.id, Payload: piece})
	return nil
}

// useCredit waits until some bytes may be sent, and returns how many.
func (s *Stream) useCredit(most int) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.credit == 0 && s.err == nil {
		if !s.await(s.writable, s.WriteDeadline) {
			return 0, os.ErrDeadlineExceeded
		}
	}
	n := min(most, s.credit)
	s.credit -= n
	return n, s.err
}

// await unlocks s.mu while it waits for ready. It returns false at the deadline.
func (s *Stream) await(ready <-chan struct{}, deadline time.Time) bool {
	s.mu.Unlock()
	defer s.mu.Lock()
	var late <-chan time.Time
	if !deadline.IsZero() {
		late = time.After(time.Until(deadline))
	}
	select {
	case <-ready:
		return true
	case <-late:
		return false
	}
}
