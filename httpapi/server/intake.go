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
// Other work can make every lap long, such as long lists or other processes. Holding input back doesn't shorten those
// laps. So a lap has places for each lane's input, which it takes however long it lasts. They don't grow with a lap's
// length, because costly requests would then make room for more of their kind.
type intake struct {
	// Replace these before the first read.
	onOverload func()                    // input has waited long
	yield      func(limit time.Duration) // socket.Yield
	processors int

	waitedMicros atomic.Int64 // the sum of all waits
	reads        atomic.Uint64
	lap          atomic.Pointer[lap] // nil unless one is under way; changes under mu
	waiting      atomic.Int64        // the length of queue

	mu    sync.Mutex // guards the fields below
	queue inputQueue
	woken int // have left the queue, and not run yet
}

type lap struct {
	began  time.Time
	places [inputLanes]atomic.Int64 // that are still free; may be negative
}

// takePlace reports whether a place was free. Then no input of that lane waits.
func (l *lap) takePlace(lane inputLane) bool { return l.places[lane].Add(-1) >= 0 }

func (l *lap) isOver() bool { return time.Since(l.began) >= maxLap }

func newIntake() *intake {
	return &intake{onOverload: func() {}, yield: socket.Yield, processors: runtime.GOMAXPROCS(0)}
}

func (in *intake) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "fencekv_input_wait_seconds_total", Help: "Time that requests and watchers have waited, because the node had no processor time for them.",
	}, func() float64 { return float64(in.waitedMicros.Load()) / 1e6 })
}

// admit returns when the node has time for what a connection has read. last is what it has returned for that
// connection before.
func (in *intake) admit(from inputLane, last *lap) *lap {
	now := in.lap.Load()
	switch {
	case now == nil:
		if in.reads.Add(1)%readsPerLap == 0 {
			in.begin()
		}
		return nil
	case now == last: // a request that arrives in small parts would crawl
		return now
	case now.takePlace(from), in.waiting.Load() == 0 && !now.isOver():
		return now
	}
	return in.wait(from)
}

// giveWay is socket.Yield that also lets the input of restedLane go first. That part has no limit.
//
// New connections bring their first requests to that lane. The other lanes say nothing about them: callers who never
// pause keep theirs full, however few handshakes the node begins.
func (in *intake) giveWay(limit time.Duration) {
	in.yield(limit)
	if in.waiting.Load() > 0 {
		in.admit(restedLane, nil)
	}
}

// behind returns how long the oldest input of restedLane has waited.
func (in *intake) behind() time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.queue.longestWait(restedLane)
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
		if more = in.waiting.Load() > 0; more {
			in.startLap()
		} else {
			in.lap.Store(nil)
		}
		in.mu.Unlock()
	}
}

// startLap gives the places to the input that waits, all at once. One after the other, each would wait behind
// the other work again. It needs in.mu.
func (in *intake) startLap() {
	next := &lap{began: time.Now()}
	for lane := range inputLanes {
		places := in.queue.places(lane)
		oldest := in.queue.takeOldest(lane, places)
		in.release(oldest...)
		next.places[lane].Store(int64(places - len(oldest)))
	}
	in.wake()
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
		in.wake()
	}
	return now
}

// wake lets readers go, until each processor has one. It needs in.mu.
func (in *intake) wake() {
	for in.woken < in.processors {
		next, ok := in.queue.next()
		if !ok {
			return
		}
		in.release(next)
	}
}

// release wakes the readers of input that has left the queue. It needs in.mu.
func (in *intake) release(all ...input) {
	for _, i := range all {
		close(i.admitted)
		in.waiting.Add(-1)
		in.woken++
	}
}
