package transport

import (
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/sys/memory"
)

// outbox writes frames to a connection. While one write is under way, it collects the next frames
// and writes them together. So a busy connection needs few system calls.
type outbox struct {
	conn net.Conn
	most int // bytes that may wait

	mu      sync.Mutex
	waiting []byte
	spare   []byte // the buffer of the last write
	held    bool   // somebody writes, or is about to
	ended   bool
	wake    chan struct{} // holds one
}

// newOutbox writes to conn until end is called. If a write fails, it closes conn.
func newOutbox(conn net.Conn) *outbox {
	o := &outbox{conn: conn, most: int(memory.Share(maxWaiting, 16)), wake: make(chan struct{}, 1)}
	go o.run()
	return o
}

// maxWaiting is how many bytes may wait for a node that reads nothing.
const maxWaiting = 64 << 20

// add queues a frame. It returns false if the connection is gone or too much is waiting.
func (o *outbox) add(id uint64, tag byte, payload []byte) bool {
	o.mu.Lock()
	if o.ended || len(o.waiting)+len(payload) > o.most {
		o.mu.Unlock()
		return false
	}
	first := len(o.waiting) == 0 && !o.held
	o.waiting = appendCall(o.waiting, id, tag, payload)
	o.mu.Unlock()
	if first {
		o.signal()
	}
	return true
}

func (o *outbox) end() {
	o.mu.Lock()
	o.ended = true
	o.mu.Unlock()
	o.signal()
}

func (o *outbox) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// maxSpare is the size of the largest buffer that is used again.
const maxSpare = 256 << 10

func (o *outbox) run() {
	for range o.wake {
		o.mu.Lock()
		free, ended := !o.held, o.ended
		o.held = true
		o.mu.Unlock()
		if !free {
			continue // the holder signals again
		}
		o.flush(math.MaxInt)
		if ended {
			return
		}
	}
}

// hold reports whether the outbox is idle. If so, it writes nothing until the caller calls flush.
func (o *outbox) hold() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	idle := !o.held && len(o.waiting) == 0
	o.held = o.held || idle
	return idle
}

// flush writes the waiting frames on the caller's goroutine, and ends its hold. It leaves them to
// run if they are more than limit bytes.
func (o *outbox) flush(limit int) {
	o.mu.Lock()
	if frames := o.waiting; len(frames) > 0 && len(frames) <= limit {
		o.waiting, o.spare = o.spare, nil
		o.mu.Unlock()
		o.write(frames)
		o.mu.Lock()
		if cap(frames) <= maxSpare {
			o.spare = frames[:0]
		}
	}
	o.held = false
	more := len(o.waiting) > 0 || o.ended
	o.mu.Unlock()
	if more {
		o.signal()
	}
}

func (o *outbox) write(frames []byte) {
	for piece := range slices.Chunk(frames, writePiece) {
		_ = o.conn.SetWriteDeadline(time.Now().Add(writeLimit))
		if _, err := o.conn.Write(piece); err != nil {
			o.end()
			_ = o.conn.Close()
			return
		}
	}
}
