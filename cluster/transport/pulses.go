package transport

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

// Raft gives each call a deadline, and repeats the call unchanged if it misses that. On a thin line or a slow
// disk it would never succeed. So a stream ignores the deadlines, and watches for signs of life instead.
//
// From the first byte of a call until its answer, the acceptor sends a pulse at regular intervals. It gives up a
// call that stops arriving. The dialer gives up a stream that stays silent, like any guardedConn.
const (
	pulse      = 0xc1 // no answer begins with it, because MessagePack does not use it
	pulseEvery = silenceStep

	// maxIdle is how long a stream may have been idle if it gets a call. Idle ones are those that a firewall
	// forgets, and an election can't wait until that shows.
	maxIdle = time.Second
	// socketRoom is how many bytes fit into an empty connection without waiting.
	socketRoom = 16 << 10
)

// dialedStream is a dialed connection of Raft. Raft uses it from one goroutine at a time. It writes a whole
// call, and then reads the answer.
type dialedStream struct {
	net.Conn
	port  *Port
	to    target
	limit time.Duration // to connect

	answered time.Time   // when the last answer began to arrive; zero before the first
	calling  atomic.Bool // a call was begun, and its answer has not
	sent     int         // bytes of that call
	early    chan error  // if not nil, a goroutine reads the first byte of the answer, and reports here
	first    [1]byte
}

func (s *dialedStream) connect() error {
	conn, err := dialTwiceIfSlow(func() (net.Conn, error) {
		return s.port.dial(context.Background(), protocolRaft, string(s.to.addr), s.to.id, s.limit)
	})
	if err != nil {
		return err
	}
	conn = s.port.guard(conn, protocolRaft, s.to, s.limit, pulsed(s.calling.Load))
	if !s.port.track(conn) {
		return errors.Join(net.ErrClosed, conn.Close())
	}
	s.Conn = conn
	return nil
}

// SetDeadline implements net.Conn. It ignores Raft's deadline.
func (*dialedStream) SetDeadline(time.Time) error { return nil }

// Write implements net.Conn.
func (s *dialedStream) Write(b []byte) (int, error) {
	if !s.calling.Load() {
		if !s.answered.IsZero() && time.Since(s.answered) > maxIdle {
			_ = s.Close()
			if err := s.connect(); err != nil {
				return 0, err
			}
		}
		s.calling.Store(true)
		s.sent = 0
	}
	if s.sent += len(b); s.sent > socketRoom && s.early == nil { // somebody must hear the pulses while this waits
		early := make(chan error, 1)
		s.early = early
		go func() {
			_, err := s.readAnswer(s.first[:])
			early <- err
		}()
	}
	return s.Conn.Write(b)
}

// Read implements net.Conn.
func (s *dialedStream) Read(b []byte) (n int, err error) {
	switch {
	case !s.calling.Load():
		return s.Conn.Read(b)
	case s.early == nil:
		n, err = s.readAnswer(b)
	default:
		if err = <-s.early; err == nil {
			n = copy(b, s.first[:])
		}
	}
	s.early, s.answered = nil, time.Now()
	s.calling.Store(false)
	return n, err
}

// readAnswer reads the beginning of an answer, without the pulses before it.
func (s *dialedStream) readAnswer(b []byte) (int, error) {
	for {
		n, err := s.Conn.Read(b)
		answer := b[:n]
		for ; bytes.HasPrefix(answer, []byte{pulse}); answer = answer[1:] {
			s.port.onPulse(s.to.id)
		}
		if len(answer) > 0 || err != nil {
			return copy(b, answer), err
		}
	}
}

// Close implements net.Conn.
func (s *dialedStream) Close() error {
	s.port.untrack(s.Conn)
	return s.Conn.Close()
}

// acceptedStream is an accepted connection of Raft. It may be idle between two calls, but a call that
// has begun must keep arriving. Raft's main loop reads snapshots itself. If a leader went silent
// while it sends one, this node could otherwise not vote.
type acceptedStream struct {
	*memberConn
	port  *Port
	limit time.Duration
	timer *time.Timer // of the next pulse

	mu        sync.Mutex  // held to write
	receiving atomic.Bool // a call has begun to arrive and is not answered yet
}

func newAcceptedStream(conn *memberConn, port *Port, limit time.Duration) *acceptedStream {
	s := &acceptedStream{memberConn: conn, port: port, limit: limit}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(pulseEvery, s.sendPulse)
	return s
}

func (s *acceptedStream) sendPulse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.receiving.Load() {
		return
	}
	if _, err := s.memberConn.Write([]byte{pulse}); err == nil {
		s.timer.Reset(coarse.Wait(pulseEvery))
	}
}

// Read implements net.Conn.
func (s *acceptedStream) Read(b []byte) (int, error) {
	var deadline time.Time // none
	if s.receiving.Load() {
		deadline = time.Now().Add(s.limit)
	}
	if err := s.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	n, err := s.memberConn.Read(b)
	if err != nil {
		_ = s.Close() // Raft reads again after an error, and would wait again
		s.port.noteHangUp(s.id)
	} else if !s.receiving.Swap(true) {
		s.timer.Reset(coarse.Wait(pulseEvery))
	}
	return n, err
}

// Write implements net.Conn. An answer ends a call.
func (s *acceptedStream) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.receiving.Store(false)
	return s.memberConn.Write(b)
}
