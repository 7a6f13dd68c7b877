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

	"github.com/fencekv/fencekv/internal/sys/worker"
)

const (
	// The other end has writeTimeout to accept writeSize bytes.
	writeSize    = 64 << 10
	writeTimeout = 5 * time.Second
	// longQueue is the number of queued bytes from which Pace waits.
	longQueue = 2 * MaxPayload
	// firstReadSize is the size of the buffer for reading, until that is too small once. A node gets a
	// buffer of this size from net/http.
	firstReadSize = 4 << 10
)

// queues are shared, so that an idle link has none.
var queues = sync.Pool{New: func() any { return new([]byte) }}

// Conn reads and writes frames. Frames that are queued together leave in one system call. One
// goroutine may read, and any number may write. A failed write closes the connection, so only Read
// reports errors.
type Conn struct {
	conn   net.Conn
	in     *bufio.Reader
	writer *worker.Worker
	closed chan struct{}
	once   sync.Once

	// pieces is locked by a Stream while it queues a piece. So bodies wait here, not in the queue.
	pieces sync.Mutex

	// writing is full during a write. Waiting for a mutex would stop simulated time.
	writing chan struct{}

	mu    sync.Mutex // guards queue
	queue *[]byte    // nil while it is empty
}

// NewConn returns a Conn that writes to conn. It reads from in, which may have buffered some of conn.
func NewConn(conn net.Conn, in io.Reader) *Conn {
	c := &Conn{conn: conn, in: bufio.NewReaderSize(in, firstReadSize), closed: make(chan struct{}), writing: make(chan struct{}, 1)}
	c.writer = worker.New(c.flushAfterOthers, c.closed)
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
	if size := c.in.Size(); HeaderSize+length > size || c.in.Buffered() == size {
		c.in = bufio.NewReaderSize(c.in, HeaderSize+MaxPayload) // does nothing if it is that large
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
func (c *Conn) FlushSoon() { c.writer.Wake() }

// Queue queues a copy of f. Call Flush afterwards.
func (c *Conn) Queue(f Frame) {
	c.mu.Lock()
	if c.queue == nil {
		c.queue = queues.Get().(*[]byte)
	}
	*c.queue = f.Append(*c.queue)
	c.mu.Unlock()
}

// Pace flushes if the queue is long. It slows the caller down to the speed of the other end.
func (c *Conn) Pace() {
	c.mu.Lock()
	long := c.queue != nil && len(*c.queue) >= longQueue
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
	c.queue = nil
	c.mu.Unlock()
	if out == nil {
		return
	}
	for part := range slices.Chunk(*out, writeSize) {
		_ = c.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // if this fails, so does the write
		if _, err := c.conn.Write(part); err != nil {
			c.Close()
			return
		}
	}
	if cap(*out) <= 2*writeSize {
		*out = (*out)[:0]
		queues.Put(out)
	}
}

func (c *Conn) flushAfterOthers() {
	runtime.Gosched() // callers that are ready to run add their frames first
	c.Flush()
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
