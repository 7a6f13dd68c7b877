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
//  4. A result follows rules 1 and 2. But it is never dropped, takes no room from messages, and the exit waits for it.
type queue struct {
	stream io.Writer // where the messages end up

	mu      sync.Mutex
	waiting []*message
	size    int           // of their texts, without results
	owed    int           // results that are not written yet
	lost    bool          // the write of a result has failed, and its caller was not told
	midLine bool          // the newest message has not ended its line
	behind  bool          // see rule 2
	pieces  uint64        // written so far
	emptied chan struct{} // closed when run returns; nil while it doesn't run
}

// message is a text, or the notice about dropped ones.
type message struct {
	to       *outlet
	text     []byte
	isResult bool       // see rule 4
	dropped  int        // lines; above 0 for a notice
	done     chan error // nil if nobody waits for it; guarded by the queue's mu
}

func (m *message) size() int {
	if m.isResult {
		return 0
	}
	return len(m.text)
}

// write follows the rules. It returns an error only if the write has failed in time.
func (q *queue) write(to *outlet, text []byte, isResult bool) (int, error) {
	m := &message{to: to, text: bytes.Clone(text), isResult: isResult}
	done := q.offer(m)
	if done == nil {
		return len(text), nil
	}
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	var err error
	select {
	case err = <-done:
	case <-timeout.C:
		err = q.stopWaiting(m)
	}
	if err != nil {
		return 0, err
	}
	return len(text), nil
}

// stopWaiting returns the error of a write that has ended just now.
func (q *queue) stopWaiting(m *message) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	select {
	case err := <-m.done:
		return err
	default:
		q.behind, m.done = true, nil
		return nil
	}
}

// offer queues or drops m. It returns nil if the caller must not wait for the write.
func (q *queue) offer(m *message) <-chan error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(m.text) == 0 {
		return nil
	}
	if q.size >= maxQueued && !m.isResult {
		q.drop(m)
		return nil
	}
	if !q.behind {
		m.done = make(chan error, 1)
	}
	q.add(m)
	return m.done
}

// writeData waits for the write of a result until ctx ends.
func (q *queue) writeData(ctx context.Context, to *outlet, text []byte) error {
	m := &message{to: to, text: bytes.Clone(text), isResult: true, done: make(chan error, 1)}
	q.mu.Lock()
	q.add(m)
	q.mu.Unlock()
	select {
	case err := <-m.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// add needs mu.
func (q *queue) add(m *message) {
	q.waiting = append(q.waiting, m)
	q.size += m.size()
	if m.isResult {
		q.owed++
	}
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
		q.finish(m, q.writePieces(m))
	}
}

func (q *queue) finish(m *message, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if m.done != nil {
		m.done <- err
	}
	if m.isResult {
		q.owed--
		q.lost = q.lost || err != nil && m.done == nil
	}
}

// results reports whether a result is still to be written, and whether one was lost.
func (q *queue) results() (areOwed, areLost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.owed > 0, q.lost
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
	q.size -= m.size()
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

// flush waits while the reader makes progress, unless giveUp says otherwise. If it is patient, it waits for results
// also without progress. It reports whether the queue is empty.
func (q *queue) flush(isPatient bool, giveUp func() bool) bool {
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
		areOwed, _ := q.results()
		if now := q.position(); now != last || isPatient && areOwed {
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
