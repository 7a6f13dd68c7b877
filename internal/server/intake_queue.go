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
	// minBulk is the size from which a read is bulk. A TLS hello and a usual request are smaller.
	minBulk = 4 << 10

	// usualPlaces is how much input every lap takes from a lane. On a slow node, Raft waits for each: see `bench fleet`.
	usualPlaces = 16
	// bulkPlaces is that for bulkLane, where one read can bring fifty calls: see the load links of `bench overload`.
	// Even 32 KiB a second more for each connection cost holders their locks there.
	bulkPlaces = 1
	// lapsPerRound is how many laps a watcher waits under steady writes. After many, those would leave it behind.
	lapsPerRound = 8
)

// inputLane is a kind of input. The node hasn't parsed input that waits, so it only knows how the connection has behaved.
type inputLane int

const (
	busyLane    inputLane = iota // the connection sends again as soon as it has a response
	restedLane                   // it has been silent, as between two renewals, or it finishes its handshake
	newLane                      // this is its first input, so the node has spent nothing on it yet
	watcherLane                  // the input is a new event, which the node has to send to a watcher
	bulkLane                     // this is much input at once: many calls, or a part of a large body
	inputLanes
)

// activity is what one connection has done lately. Its zero value is that of a new one.
type activity struct {
	reads atomic.Int64
	last  atomic.Int64 // the time.Duration from activityEpoch to its last read or write
}

var activityEpoch = time.Now()

// laneOfRead is called once for each read, before that waits.
func (a *activity) laneOfRead(bytes int) inputLane {
	rest := time.Since(activityEpoch) - time.Duration(a.last.Load())
	reads := a.reads.Add(1)
	switch {
	case bytes >= minBulk:
		return bulkLane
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

// places returns how much of a lane's input the next lap takes, however long it lasts.
func (q *inputQueue) places(l inputLane) int {
	switch l {
	case bulkLane:
		return bulkPlaces
	case watcherLane:
		return usualPlaces + len(q.waiting[l])/lapsPerRound
	}
	return usualPlaces
}

// takeOldest removes up to most inputs from a lane, out of turn.
func (q *inputQueue) takeOldest(l inputLane, most int) []input {
	line := q.waiting[l]
	count := min(most, len(line))
	q.waiting[l] = line[count:]
	return line[:count]
}

// longestWait returns how long the oldest input of a lane has waited.
func (q *inputQueue) longestWait(l inputLane) time.Duration {
	if len(q.waiting[l]) == 0 {
		return 0
	}
	return time.Since(q.waiting[l][0].arrived)
}
