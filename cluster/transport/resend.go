package transport

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// resendAfter is how long a call of Raft may have no answer before it is sent on another connection.
	resendAfter = time.Second
	// redialLimit is how long one attempt to open that connection may take.
	redialLimit = 2 * time.Second
	// maxResent is the size of the largest call that is sent twice: enough for the largest value. Two copies
	// of a larger one could both miss their deadline on a slow link.
	maxResent = 1<<20 + 64<<10

	// maxIdle is how long a stream may have been idle if it gets a call that can't be resent.
	maxIdle = time.Second

	// snapshotStall is how long the next snapshotPiece bytes of a snapshot may take to leave this node. It is
	// generous because the kernel takes more only when a large part of its buffer is free.
	snapshotStall = 30 * time.Second
	snapshotPiece = 64 << 10
	// After the last byte, the follower has installLimit to respond, and a second for each slowestInstall bytes.
	// It must empty the buffers of the connection, sync the file and load it.
	installLimit   = time.Minute
	slowestInstall = 1 << 20

	// The first byte of a call in raft.NetworkTransport.
	raftAppendEntries   = 0 // entries or a heartbeat
	raftInstallSnapshot = 2
)

// resendingStream is a dialed connection of Raft that replaces itself if it has died silently.
//
// A stream has one call at a time and no ping, so a dead one looks like a follower with a slow disk.
// But AppendEntries may arrive twice. If its answer is late, it is therefore sent on a new connection too,
// and the stream continues on the one that answers first. A slow follower loses nothing by that.
// Other calls are sent only once. They get a new connection if the stream was idle, because those are the
// ones that a firewall forgets.
//
// Raft uses a stream from one goroutine at a time. It writes a whole call, and then reads the answer.
type resendingStream struct {
	net.Conn
	dial     func(context.Context) (net.Conn, error)
	replaced func() // called when the other connection has answered first

	deadline time.Time // of the current call
	answered time.Time // when the last answer arrived; zero before the first
	calling  bool      // a call was begun, and nothing of its answer was read
	held     []byte    // that call, unless it can't be resent; Read sends it
}

// SetDeadline implements net.Conn.
func (s *resendingStream) SetDeadline(t time.Time) error {
	s.deadline = t
	return s.Conn.SetDeadline(t)
}

// Write implements net.Conn. It holds a call back until it is whole, because a write to a dead connection
// can block.
func (s *resendingStream) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	begins := !s.calling
	s.calling = true
	if !begins && len(s.held) == 0 {
		return s.Conn.Write(b)
	}
	if (!begins || b[0] == raftAppendEntries) && len(s.held)+len(b) <= maxResent {
		s.held = append(s.held, b...)
		return len(b), nil
	}
	if err := s.replaceIfIdle(); err != nil {
		return 0, err
	}
	if begins && b[0] == raftInstallSnapshot {
		s.Conn = &snapshotConn{Conn: s.Conn, deadline: s.deadline} // Raft closes the stream afterwards
	}
	if call := s.held; len(call) > 0 {
		s.held = call[:0]
		if _, err := s.Conn.Write(call); err != nil {
			return 0, err
		}
	}
	return s.Conn.Write(b)
}

// replaceIfIdle continues on a new connection unless this one is new, or has just delivered an answer.
func (s *resendingStream) replaceIfIdle() error {
	if s.answered.IsZero() || time.Since(s.answered) <= maxIdle {
		return nil
	}
	conn, err := s.dial(context.Background())
	if err != nil {
		return err
	}
	_ = s.Close()
	s.Conn = conn
	return conn.SetDeadline(s.deadline)
}

// Read implements net.Conn.
func (s *resendingStream) Read(b []byte) (int, error) {
	defer func() { s.answered = time.Now() }() // after an error, Raft closes the stream
	call := s.held
	s.calling, s.held = false, call[:0]
	if len(call) == 0 {
		return s.Conn.Read(b)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	first := s.Conn
	var second net.Conn
	var resending sync.WaitGroup
	resending.Add(1)
	late := time.AfterFunc(resendAfter, func() {
		defer resending.Done()
		if second = s.resend(ctx, call); second != nil {
			_ = first.Close()
		}
	})
	n, err := exchange(first, call, b)
	if late.Stop() {
		return n, err
	}
	cancel()
	if resending.Wait(); second == nil {
		return n, err
	}
	s.Conn = second
	s.replaced()
	return second.Read(b)
}

// resend returns a new connection on which the answer to call has begun to arrive, or nil. It tries to
// connect until ctx ends, but sends the call only once.
func (s *resendingStream) resend(ctx context.Context, call []byte) net.Conn {
	conn, err := s.dial(ctx)
	for err != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(resendAfter):
		}
		conn, err = s.dial(ctx)
	}
	giveUp := context.AfterFunc(ctx, func() { _ = conn.Close() })
	_ = conn.SetDeadline(s.deadline) // it fails only if the exchange does, too
	first := make([]byte, 1)
	if _, err := exchange(conn, call, first); !giveUp() || err != nil {
		_ = conn.Close()
		return nil
	}
	return &begunConn{conn, first}
}

// exchange sends a call and reads the beginning of its answer.
func exchange(conn net.Conn, call, answer []byte) (int, error) {
	if _, err := conn.Write(call); err != nil {
		return 0, err
	}
	return conn.Read(answer)
}

// snapshotConn sends a snapshot, and gives up if that makes no progress. Raft's own deadline is 10 s for
// each 256 KiB, and the follower gets nothing else until then.
type snapshotConn struct {
	net.Conn
	deadline time.Time // Raft's; zero for none
	sent     int64
}

// Write implements net.Conn. It leaves the deadline for the response set, because any write may be the last.
func (c *snapshotConn) Write(b []byte) (written int, err error) {
	for piece := range slices.Chunk(b, snapshotPiece) {
		if err := c.allow(snapshotStall); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	c.sent += int64(written)
	return written, c.allow(installLimit + time.Duration(c.sent/slowestInstall)*time.Second)
}

// allow sets the deadline to d from now, or to Raft's if that is earlier.
func (c *snapshotConn) allow(d time.Duration) error {
	deadline := time.Now().Add(d)
	if !c.deadline.IsZero() && c.deadline.Before(deadline) {
		deadline = c.deadline
	}
	return c.SetDeadline(deadline)
}
