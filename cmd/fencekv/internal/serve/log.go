package serve

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueuedLog = 1 << 20     // bytes that wait for whoever reads the log
	flushLimit   = time.Second // for the rest of them when the process ends
)

// logQueue is a queue in front of the log. Write never waits, because the log can get stuck: its
// disk hangs, or the program behind a pipe stops reading. A node that waited for it would hold up
// the whole cluster. Lines that do not fit are dropped and counted.
//
// The queue of package term can't serve here. It waits for each message, and cuts long ones into
// pieces, which would mix the lines of the four queues in front of the audit log.
type logQueue struct {
	out     io.Writer
	notice  func(dropped uint64) []byte // the line that stands for those that were dropped
	dropped atomic.Uint64               // lines, since the start
	wake    chan struct{}               // holds one: there is something to do
	done    chan struct{}               // closed when everything is written after Close

	mu      sync.Mutex
	queued  []byte
	missing uint64 // lines dropped since queued was last taken
	closed  bool
}

func newLogQueue(out io.Writer, notice func(dropped uint64) []byte) *logQueue {
	q := &logQueue{out: out, notice: notice, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return q
}

// Write queues whole lines, or drops them. It never fails.
func (q *logQueue) Write(lines []byte) (int, error) {
	q.mu.Lock()
	// After the first dropped line, drop all until the notice about them is written. So it stands
	// exactly where they are missing.
	if q.missing > 0 || len(q.queued)+len(lines) > maxQueuedLog {
		q.missing += q.drop(lines)
	} else {
		q.queued = append(q.queued, lines...)
	}
	q.mu.Unlock()
	q.poke()
	return len(lines), nil
}

// Close writes what is queued, for at most flushLimit.
func (q *logQueue) Close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.poke()
	select {
	case <-q.done:
	case <-time.After(flushLimit):
	}
}

func (q *logQueue) poke() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *logQueue) drop(lines []byte) uint64 {
	count := uint64(bytes.Count(lines, []byte("\n")))
	q.dropped.Add(count)
	return count
}

// run is the only one that waits for the log.
func (q *logQueue) run() {
	defer close(q.done)
	var lines []byte
	unreported := uint64(0) // lines dropped
	for {
		q.mu.Lock()
		lines, q.queued = q.queued, lines[:0]
		unreported += q.missing
		q.missing = 0
		closed := q.closed
		q.mu.Unlock()
		switch {
		case len(lines) > 0:
			if n, err := q.out.Write(lines); err != nil {
				unreported += q.drop(lines[n:])
				continue
			}
			if unreported == 0 {
				continue
			}
			if _, err := q.out.Write(q.notice(unreported)); err == nil {
				unreported = 0
			}
		case closed:
			return
		default:
			<-q.wake
		}
	}
}
