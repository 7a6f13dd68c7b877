// Package logs keeps a log that blocks from holding up the client's renewals and reports.
package logs

import (
	"sync"
	"time"
)

const (
	maxWait   = time.Second
	maxQueued = 1000
)

// Queue runs functions that write to a log. While the log works, each caller waits for its function, so nothing is
// lost at an exit. Once one has taken a second, later ones queue up until the log has caught up.
//
// The zero Queue is ready for use. Callers share no channel, so one Queue can serve several bubbles of
// testing/synctest.
type Queue struct {
	// OnDrop, if set, gets the number of functions that a full queue has dropped, after the log has caught up.
	OnDrop func(count int)

	mu      sync.Mutex // guards the fields below
	late    int        // goroutines that nobody waits for. The last one empties the queue
	queued  []func()
	dropped int
}

// Do calls write in another goroutine, and waits for it for at most a second.
func (q *Queue) Do(write func()) {
	if q.enqueue(write) {
		return
	}
	done := make(chan struct{})
	var isOver, isLate bool // guarded by q.mu
	go func() {
		defer func() { // write may call runtime.Goexit, as t.Fatal does
			q.mu.Lock()
			defer q.mu.Unlock()
			isOver = true
			close(done)
			if isLate {
				go q.catchUp()
			}
		}()
		write()
	}()
	select {
	case <-done:
	case <-time.After(maxWait):
		q.mu.Lock()
		defer q.mu.Unlock()
		if !isOver {
			isLate = true
			q.late++
		}
	}
}

// enqueue returns false if the log is not behind.
func (q *Queue) enqueue(write func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.late == 0:
		return false
	case len(q.queued) < maxQueued:
		q.queued = append(q.queued, write)
	default:
		q.dropped++
	}
	return true
}

// catchUp gives each function a goroutine, which that may end.
func (q *Queue) catchUp() {
	if write := q.next(); write != nil {
		defer func() { go q.catchUp() }()
		write()
	}
}

// next returns more work for a late goroutine, or nil if it must end.
func (q *Queue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.late > 1:
	case len(q.queued) > 0:
		write := q.queued[0]
		q.queued = q.queued[1:]
		return write
	case q.dropped > 0 && q.OnDrop != nil:
		count := q.dropped
		q.dropped = 0
		return func() { q.OnDrop(count) }
	default:
		q.queued, q.dropped = nil, 0
	}
	q.late--
	return nil
}
