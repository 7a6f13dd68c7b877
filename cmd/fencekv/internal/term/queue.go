package term

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	writeTimeout  = time.Second     // for which a message waits for its write
	maxQueued     = 1 << 20         // bytes at which a queue is full
	flushTimeout  = 3 * time.Second // without progress, at exit
	flushInterval = 100 * time.Millisecond
	// pieceSize is one page of a pipe. A long message is written in pieces, so that progress shows.
	pieceSize = 4 << 10
)

// queue stands in front of a pipe, socket or file whose reader may hang. It writes messages in their order.
//
//  1. A message waits for its write, for at most writeTimeout. So it stays in order with the output of children,
//     and a write to a closed pipe fails at once.
//  2. After a timeout the queue is behind. Messages don't wait until it is empty again.
//  3. A full queue drops messages. A notice in their place counts their lines.
type queue struct {
	stream io.Writer // where the messages end up

	mu      sync.Mutex
	waiting []*message
	size    int           // of their texts
	midLine bool          // the newest message has not ended its line
	behind  bool          // see rule 2
	pieces  uint64        // written so far
	emptied chan struct{} // closed when run returns; nil while it doesn't run
}

// message is a text, or the notice about dropped ones.
type message struct {
	to      *outlet
	text    []byte
	dropped int        // lines; above 0 for a notice
	result  chan error // nil if nobody waits for it
}

// write follows the three rules. It returns an error only if the write has failed in time.
func (q *queue) write(to *outlet, text []byte) (int, error) {
	result := q.offer(&message{to: to, text: bytes.Clone(text)})
	if result == nil {
		return len(text), nil
	}
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	select {
	case err := <-result:
		if err != nil {
			return 0, err
		}
	case <-timeout.C:
		q.mu.Lock()
		defer q.mu.Unlock()
		q.behind = q.emptied != nil // it may have caught up just now
	}
	return len(text), nil
}

// offer queues or drops m. It returns nil if the caller must not wait for the result.
func (q *queue) offer(m *message) <-chan error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(m.text) == 0 {
		return nil
	}
	if q.size >= maxQueued {
		q.drop(m)
		return nil
	}
	if !q.behind {
		m.result = make(chan error, 1)
	}
	q.add(m)
	return m.result
}

// writeData never drops text, and waits for its write until ctx ends.
func (q *queue) writeData(ctx context.Context, to *outlet, text []byte) error {
	m := &message{to: to, text: bytes.Clone(text), result: make(chan error, 1)}
	q.mu.Lock()
	q.add(m)
	q.mu.Unlock()
	select {
	case err := <-m.result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// add needs mu.
func (q *queue) add(m *message) {
	q.waiting = append(q.waiting, m)
	q.size += len(m.text)
	q.midLine = len(m.text) > 0 && !bytes.HasSuffix(m.text, []byte("\n"))
	if q.emptied == nil {
		q.emptied = make(chan struct{})
		go q.run()
	}
}

// drop needs mu.
func (q *queue) drop(m *message) {
	notice := q.waiting[len(q.waiting)-1]
	if notice.dropped == 0 {
		notice = &message{to: m.to, text: []byte(Mark(q.midLine, "\n"))}
		q.add(notice)
	}
	notice.dropped += max(1, bytes.Count(m.text, []byte("\n")))
}

// run writes until the queue is empty. Only it can block.
func (q *queue) run() {
	for m := q.next(); m != nil; m = q.next() {
		if m.dropped > 0 {
			m.text = fmt.Appendf(m.text, "fencekv: dropped %s here, because the reader of the log fell behind\n", CountOf(m.dropped, "line"))
		}
		err := q.writePieces(m)
		if m.result != nil {
			m.result <- err
		}
	}
}

// next removes the oldest message. It returns nil if the reader has caught up.
func (q *queue) next() *message {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		close(q.emptied)
		q.waiting, q.behind, q.emptied = nil, false, nil
		return nil
	}
	m := q.waiting[0]
	q.waiting[0] = nil // frees it after its write
	q.waiting = q.waiting[1:]
	q.size -= len(m.text)
	return m
}

func (q *queue) writePieces(m *message) error {
	for rest := m.text; len(rest) > 0; {
		piece := firstPiece(rest)
		if _, err := m.to.write(m.to.to, piece); err != nil {
			return err
		}
		rest = rest[len(piece):]
		q.mu.Lock()
		q.pieces++
		q.mu.Unlock()
	}
	return nil
}

// firstPiece prefers to end with a line, because a child's output may come between two pieces.
func firstPiece(text []byte) []byte {
	if len(text) <= pieceSize {
		return text
	}
	if end := bytes.LastIndexByte(text[:pieceSize], '\n'); end >= 0 {
		return text[:end+1]
	}
	return text[:pieceSize]
}

// flush waits while the reader makes progress, unless giveUp says otherwise. It reports whether all is written.
func (q *queue) flush(giveUp func() bool) bool {
	q.mu.Lock()
	emptied := q.emptied
	q.mu.Unlock()
	if emptied == nil {
		return true
	}
	ticker := time.NewTicker(flushInterval)
	defer ticker.Stop()
	last, movedAt := q.position(), time.Now()
	for time.Since(movedAt) < flushTimeout {
		select {
		case <-emptied:
			return true
		case <-ticker.C:
		}
		if giveUp() {
			break
		}
		if now := q.position(); now != last {
			last, movedAt = now, time.Now()
		}
	}
	return false
}

// position changes when the reader makes progress. Pieces alone would miss a reader that takes one line at a
// time, because a pipe accepts more only after a whole page is read.
type position struct {
	pieces uint64
	unread int
}

func (q *queue) position() position {
	q.mu.Lock()
	defer q.mu.Unlock()
	return position{q.pieces, unreadBytes(q.stream)}
}
