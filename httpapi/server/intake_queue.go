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
	// lightCalls and lightBytes are how much a connection may do after it was admitted, and not count as heavy.
	lightCalls = 32
	lightBytes = 64 << 10

	// usualPlaces is how much input every lap takes from a lane. On a slow node, Raft waits for each: see `bench fleet`.
	usualPlaces = 16
	// heavyPlaces is that for heavyLane. With more, holders lose their locks: see `links` and `large` of `bench overload`.
	heavyPlaces = 2
	// lapsPerRound is how many laps a watcher waits under steady writes. After many, those would leave it behind.
	// With few, the laps get so long that holders lose their locks: see `streams` of `bench overload`.
	lapsPerRound = 24
)

// inputLane is a kind of input. The node hasn't parsed a read that waits, so it only knows how the connection has behaved.
type inputLane int

const (
	busyLane    inputLane = iota // the connection sends again as soon as it has a response
	restedLane                   // it has been silent, as between two renewals, or it finishes its handshake
	newLane                      // this is its first input, so the node has spent nothing on it yet
	watcherLane                  // the input is a new event, which the node has to send to a watcher
	heavyLane                    // since it was last admitted, it has begun many calls, or read or written many bytes
	inputLanes
)

// activity is what one connection has done lately. Its zero value is that of a new one.
type activity struct {
	reads atomic.Int64
	last  atomic.Int64 // the time.Duration from activityEpoch to its last read or write

	lap   atomic.Pointer[lap] // in which it was last admitted
	heavy atomic.Bool         // that was in heavyLane
	bytes atomic.Int64        // read and written since then
	calls atomic.Int64        // that its link has begun since then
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
	case a.bytes.Load() > lightBytes:
		return heavyLane
	}
	return busyLane
}

// note counts a read or a write, which ends a rest. The time that input waits for the node or for its response is none.
func (a *activity) note(bytes int) {
	a.last.Store(int64(time.Since(activityEpoch)))
	a.bytes.Add(int64(bytes))
}

// coveredLap returns the lap in which a read needs no further turn, or nil. A turn of another lane doesn't cover a
// heavy read, or many large bodies would arrive at once, and renewals would wait behind them in the log.
func (a *activity) coveredLap(from inputLane) *lap {
	if from == heavyLane && !a.heavy.Load() {
		return nil
	}
	return a.lap.Load()
}

// admitted begins to count again. The lap is nil if none is under way.
func (a *activity) admitted(from inputLane, in *lap) {
	a.lap.Store(in)
	a.heavy.Store(from == heavyLane)
	a.bytes.Store(0)
	a.calls.Store(0)
}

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
	case heavyLane:
		return heavyPlaces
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
