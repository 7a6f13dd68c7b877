package server

import (
	"sync/atomic"
	"time"
)

const (
	// firstReads is how many reads take a connection through a TLS handshake and its first request.
	firstReads = 4
	// minRest is the silence after which a connection counts as rested. Renewals of a lease are further apart.
	minRest = time.Second
)

// inputLane is a kind of input. The node hasn't parsed input that waits, so it only knows how the connection has behaved.
type inputLane int

const (
	busyLane   inputLane = iota // the connection sends again as soon as it has a response
	restedLane                  // it has been silent, as between two renewals, or it finishes its handshake
	newLane                     // this is its first input, so the node has spent nothing on it yet
	inputLanes
)

// activity is what one connection has done lately. Its zero value is that of a new one.
type activity struct {
	reads atomic.Int64
	last  atomic.Int64 // the time.Duration from activityEpoch to its last read or write
}

var activityEpoch = time.Now()

// laneOfRead is called once for each read, before that waits.
func (a *activity) laneOfRead() inputLane {
	rest := time.Since(activityEpoch) - time.Duration(a.last.Load())
	reads := a.reads.Add(1)
	switch {
	case reads == 1:
		return newLane
	case reads <= firstReads, rest >= minRest: // behind a fleet's hellos, a computed handshake would time out
		return restedLane
	}
	return busyLane
}

// note ends a rest. The time that input waits for the node or for its response is none.
func (a *activity) note() { a.last.Store(int64(time.Since(activityEpoch))) }

// input is what a connection has read, while that waits.
type input struct {
	arrived  time.Time
	admitted chan struct{}
}

// inputQueue lets its lanes take turns, and keeps the order within each. In a single line, a renewal would wait
// behind hundreds of callers who never pause, and its lock would expire.
type inputQueue struct {
	waiting [inputLanes][]input
	served  inputLane // the last one
}

func (q *inputQueue) add(l inputLane, i input) { q.waiting[l] = append(q.waiting[l], i) }

// next returns false if nothing waits.
func (q *inputQueue) next() (input, bool) {
	for range inputLanes {
		q.served = (q.served + 1) % inputLanes
		if line := q.waiting[q.served]; len(line) > 0 {
			q.waiting[q.served] = line[1:]
			return line[0], true
		}
	}
	return input{}, false
}

// longestLane returns the lane whose end comes after all input that waits now.
func (q *inputQueue) longestLane() (longest inputLane) {
	for lane := range inputLanes {
		if len(q.waiting[lane]) > len(q.waiting[longest]) {
			longest = lane
		}
	}
	return longest
}

// longestWait returns how long the oldest input has waited.
func (q *inputQueue) longestWait() (longest time.Duration) {
	for _, line := range q.waiting {
		if len(line) > 0 {
			longest = max(longest, time.Since(line[0].arrived))
		}
	}
	return longest
}
