package server

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/internal/sys/socket"
)

const (
	// maxLap is the time after which a lap takes input only for its places. It is a twentieth of Raft's usual timeout.
	maxLap = 25 * time.Millisecond
	// minPlaces is how much input every lap takes. On a slow node, Raft waits for each: see `bench fleet`.
	minPlaces = 4
	// wakeupsPerPlace is how many woken watchers cost about as much as one request.
	wakeupsPerPlace = 4
	// readsPerLap is how many reads of a node that keeps up share the cost of one lap.
	readsPerLap = 16
	// lostLap ends a lap whatever happens.
	lostLap = time.Second
)

// intake keeps the input of clients from delaying Raft.
//
// Go runs goroutines in the order in which their input has arrived. So if thousands of clients send more than a node
// can handle, each message of another node waits behind them for seconds, and so does each return from the disk.
// Timers don't wait there. The node would take its leader for dead, and its disk for stalled.
//
// A lap is the time that input needs to get through Go's queue. Once a lap has lasted maxLap, the input of clients
// waits here instead, in an inputQueue. So the lap ends soon, and the next one lets more in. Nothing is refused, and
// nobody waits while a processor is idle.
//
// Other work can make every lap long, and holding input back doesn't shorten those. So each lap has places for input
// that it takes however long it lasts:
//
//  1. A few are there in any case, for work such as the many calls of one link.
//  2. Watchers add more. A write wakes them all, and they need hardly longer for forty writes than for one. So a
//     node that lets few writes in only repeats that work more often.
//
// The places don't grow with a lap's length, because costly requests would then make room for more of their kind.
type intake struct {
	// Replace these before the first read.
	onOverload func()                    // input has waited long
	yield      func(limit time.Duration) // socket.Yield
	wakeups    func() uint64             // of watchers, so far
	processors int

	waitedMicros atomic.Int64 // the sum of all waits
	reads        atomic.Uint64
	lap          atomic.Pointer[lap] // nil unless one is under way; changes under mu
	waiting      atomic.Int64        // the length of queue

	mu     sync.Mutex // guards the fields below
	queue  inputQueue
	woken  int // have left the queue, and not run yet
	earned int // places that the watchers of the last lap add to the next one
}

type lap struct {
	began   time.Time
	wakeups uint64       // of watchers, before it began
	places  atomic.Int64 // that are still free; may be negative
}

// take reports whether the lap has a place or the time for more input.
func (l *lap) take() bool { return l.places.Add(-1) >= 0 || !l.isOver() }

func (l *lap) isOver() bool { return time.Since(l.began) >= maxLap }

func newIntake() *intake {
	return &intake{
		onOverload: func() {}, yield: socket.Yield, wakeups: func() uint64 { return 0 }, processors: runtime.GOMAXPROCS(0),
	}
}

func (in *intake) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "fencekv_input_wait_seconds_total", Help: "Time that the input of clients has waited, because the node had no processor time for it.",
	}, func() float64 { return float64(in.waitedMicros.Load()) / 1e6 })
}

// admit returns when the node has time for what a connection has read. last is what it has returned for that
// connection before. Within one lap, a connection waits only once, so that a large body doesn't crawl.
func (in *intake) admit(from inputLane, last *lap) *lap {
	now := in.lap.Load()
	switch {
	case now == nil:
		if in.reads.Add(1)%readsPerLap == 0 {
			in.begin()
		}
		return nil
	case now == last, in.waiting.Load() == 0 && now.take():
		return now
	}
	return in.wait(from)
}

// giveWay is socket.Yield that also lets the input go first that waits here. That part has no limit.
func (in *intake) giveWay(limit time.Duration) {
	in.yield(limit)
	if in.waiting.Load() == 0 {
		return
	}
	in.mu.Lock()
	longest := in.queue.longestLane()
	in.mu.Unlock()
	in.wait(longest)
}

// behind returns how long the oldest input has waited here.
func (in *intake) behind() time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.queue.longestWait()
}

func (in *intake) begin() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lap.Load() == nil {
		in.startLap()
		go in.runLaps()
	}
}

// runLaps goes through Go's queue again and again, until no input waits here.
func (in *intake) runLaps() {
	for more := true; more; {
		in.yield(lostLap)
		in.mu.Lock()
		in.earned = int((in.wakeups() - in.lap.Load().wakeups) / wakeupsPerPlace)
		if more = in.waiting.Load() > 0; more {
			in.startLap()
		} else {
			in.lap.Store(nil)
		}
		in.mu.Unlock()
	}
}

// startLap gives the places to the input that waits, all at once. One after the other, each would wait behind
// the watchers again. It needs in.mu.
func (in *intake) startLap() {
	places := minPlaces + in.earned
	in.wake(max(places, in.processors))
	next := &lap{began: time.Now(), wakeups: in.wakeups()}
	next.places.Store(int64(places - in.woken))
	in.lap.Store(next)
}

func (in *intake) wait(from inputLane) *lap {
	own := input{time.Now(), make(chan struct{})}
	in.mu.Lock()
	if in.lap.Load() == nil {
		in.mu.Unlock()
		return nil
	}
	in.queue.add(from, own)
	in.waiting.Add(1)
	in.mu.Unlock()

	<-own.admitted

	waited := time.Since(own.arrived)
	in.waitedMicros.Add(waited.Microseconds())
	if waited >= longWait {
		in.onOverload()
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.woken--
	now := in.lap.Load()
	if now != nil && !now.isOver() {
		// Each reader wakes the next only when it runs, so the clock sees what they cost.
		in.wake(in.processors)
	}
	return now
}

// wake lets readers go, until so many have yet to run. It needs in.mu.
func (in *intake) wake(most int) {
	for ; in.woken < most; in.woken++ {
		next, ok := in.queue.next()
		if !ok {
			return
		}
		close(next.admitted)
		in.waiting.Add(-1)
	}
}
