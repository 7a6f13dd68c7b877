package link

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// The other end has writeTimeout to accept writeSize bytes.
	writeSize    = 64 << 10
	writeTimeout = 5 * time.Second
	// longQueue is the number of queued bytes from which Pace waits.
	longQueue = 2 * MaxPayload
)

// Conn reads and writes frames. Frames that are queued together leave in one system call. One
// goroutine may read, and any number may write. A failed write closes the connection, so only Read
// reports errors.
type Conn struct {
	conn   net.Conn
	in     *bufio.Reader
	wake   chan struct{} // for writeLoop
	closed chan struct{}
	once   sync.Once

	// pieces is locked by a Stream while it queues a piece. So bodies wait here, not in the queue.
	pieces sync.Mutex

	// writing is full during a write, and guards spare. Waiting for a mutex would stop simulated time.
	writing chan struct{}
	spare   []byte

	mu    sync.Mutex // guards queue
	queue []byte
}

// NewConn returns a Conn that writes to conn. It reads from in, which may have buffered some of conn.
func NewConn(conn net.Conn, in io.Reader) *Conn {
	c := &Conn{conn: conn, in: bufio.NewReaderSize(in, HeaderSize+MaxPayload), wake: make(chan struct{}, 1), closed: make(chan struct{})}
	c.writing = make(chan struct{}, 1)
	go c.writeLoop()
	return c
}

// Read returns the next frame. Its payload is valid until the next Read.
func (c *Conn) Read() (Frame, error) {
	b, err := c.in.Peek(HeaderSize)
	if err != nil {
		return Frame{}, err
	}
	length := int(binary.BigEndian.Uint32(b) & 0xffffff)
	if length > MaxPayload {
		return Frame{}, ErrProtocol
	}
	if b, err = c.in.Peek(HeaderSize + length); err != nil {
		return Frame{}, err
	}
	_, err = c.in.Discard(len(b))
	return Frame{Kind: Kind(b[0]), ID: binary.BigEndian.Uint32(b[4:]), Payload: b[HeaderSize:]}, err
}

// Send queues a copy of f, and lets another goroutine write it. It never waits.
func (c *Conn) Send(f Frame) {
	c.Queue(f)
	c.FlushSoon()
}

// FlushSoon lets another goroutine write the queued frames. It never waits.
func (c *Conn) FlushSoon() { signal(c.wake) }

// Queue queues a copy of f. Call Flush afterwards.
func (c *Conn) Queue(f Frame) {
	c.mu.Lock()
	c.queue = f.Append(c.queue)
	c.mu.Unlock()
}

// Pace flushes if the queue is long. It slows the caller down to the speed of the other end.
func (c *Conn) Pace() {
	c.mu.Lock()
	long := len(c.queue) >= longQueue
	c.mu.Unlock()
	if long {
		c.Flush()
	}
}

// Flush writes all queued frames.
func (c *Conn) Flush() {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.mu.Lock()
	out := c.queue
	c.queue, c.spare = c.spare[:0], nil
	c.mu.Unlock()
	for part := range slices.Chunk(out, writeSize) {
		_ = c.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // if this fails, so does the write
		if _, err := c.conn.Write(part); err != nil {
			c.Close()
			return
		}
	}
	if cap(out) <= 2*writeSize {
		c.spare = out
	}
}

func (c *Conn) writeLoop() {
	for {
		select {
		case <-c.wake:
			runtime.Gosched() // callers that are ready to run add their frames first
			c.Flush()
		case <-c.closed:
			return
		}
	}
}

// Close closes the connection at once, and drops the queued frames.
func (c *Conn) Close() {
	c.once.Do(func() {
		close(c.closed)
		conn := c.conn
		if secure, ok := conn.(*tls.Conn); ok {
			conn = secure.NetConn() // TLS would wait until it can send its last message
		}
		_ = conn.Close()
	})
}

// signal wakes the goroutine that waits for c, now or the next time.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
