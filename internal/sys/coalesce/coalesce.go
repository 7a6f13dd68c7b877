// Package coalesce joins the small writes to a connection.
//
// Go's HTTP/2 makes a system call for nearly every frame, so a short PUT takes five. Here the frames of all
// requests that are ready share one. The rows with PlainHTTP of make bench-peers need that.
package coalesce

import (
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxPending = 16 << 10    // bytes from which Write waits
	closeTime  = time.Second // for sending what was written before Close
)

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Conn is an ordinary connection until Start. From then on it is like one with a larger buffer in the kernel:
// Write returns before its bytes are sent, and a later Write reports a failure.
type Conn struct {
	net.Conn
	started atomic.Bool

	mu       sync.Mutex    // guards the fields below
	pending  *[]byte       // nil if there is nothing
	sending  bool          // send runs
	space    chan struct{} // is closed when waiting writes should look again; nil if none waits
	deadline time.Time     // of writes that wait
	err      error         // of all further writes
	closed   bool
}

// Start begins to join writes. That only pays if many requests share the connection.
func (c *Conn) Start() {
	if !c.started.Load() && !c.started.Swap(true) {
		_ = c.Conn.SetWriteDeadline(time.Time{})
	}
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if !c.started.Load() {
		return c.Conn.Write(b)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && c.pending != nil && len(*c.pending) >= maxPending {
		if !c.awaitSpace() {
			return 0, os.ErrDeadlineExceeded
		}
	}
	if c.err != nil {
		return 0, c.err
	}
	if c.pending == nil {
		c.pending = buffers.Get().(*[]byte)
	}
	*c.pending = append(*c.pending, b...)
	if !c.sending {
		c.sending = true
		go c.send()
	}
	return len(b), nil
}

// awaitSpace releases mu until something has changed. It returns false at the deadline.
func (c *Conn) awaitSpace() bool {
	if c.space == nil {
		c.space = make(chan struct{})
	}
	var expired <-chan time.Time
	if !c.deadline.IsZero() {
		expired = time.After(time.Until(c.deadline))
	}
	space := c.space
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-space:
		return true
	case <-expired:
		return false
	}
}

func (c *Conn) wakeWriters() {
	if c.space != nil {
		close(c.space)
		c.space = nil
	}
}

// send sends until nothing is pending. It never waits for more, but lets other goroutines run first.
func (c *Conn) send() {
	for {
		runtime.Gosched()
		c.mu.Lock()
		next, closed := c.pending, c.closed
		c.pending, c.sending = nil, next != nil
		c.wakeWriters()
		c.mu.Unlock()
		if next == nil {
			if closed {
				_ = c.Conn.Close()
			}
			return
		}
		if _, err := c.Conn.Write(*next); err != nil {
			c.mu.Lock()
			c.err, c.pending = err, nil
			c.mu.Unlock()
			_ = c.SetReadDeadline(time.Now().Add(closeTime)) // the reader gets the peer's last words, and then an error
		}
		*next = (*next)[:0]
		buffers.Put(next)
	}
}

// SetWriteDeadline implements net.Conn. Bytes that Write has accepted have no deadline.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	if !c.started.Load() {
		return c.Conn.SetWriteDeadline(t)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	c.wakeWriters()
	return nil
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// Close implements net.Conn. It doesn't wait for what is still to be sent.
func (c *Conn) Close() error {
	c.mu.Lock()
	sending := c.sending
	c.err, c.closed = net.ErrClosed, true
	c.wakeWriters()
	c.mu.Unlock()
	if !sending {
		return c.Conn.Close()
	}
	_ = c.SetReadDeadline(time.Now()) // these fail only if send has closed it meanwhile
	_ = c.Conn.SetWriteDeadline(time.Now().Add(closeTime))
	return nil
}
