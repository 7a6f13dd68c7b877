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
	// maxLap is the time after which a lap takes no more input of clients. It is a twentieth of Raft's usual timeout.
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
// waits here instead, in the same order. So the lap ends soon, and the next one lets more in. Nothing is refused, and
// nobody waits while a processor is idle.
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
	queue []input
	woken int // have left the queue, and not run yet
}

// input is what a connection has read, while that waits.
type input struct {
	arrived  time.Time
	admitted chan struct{}
}

type lap struct{ began time.Time }

func (l *lap) isOver() bool { return time.Since(l.began) >= maxLap }

func newIntake() *intake {
	return &intake{onOverload: func() {}, yield: socket.Yield, processors: runtime.GOMAXPROCS(0)}
}

func (in *intake) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "fencekv_input_wait_seconds_total", Help: "Time that the input of clients has waited, because the node had no processor time for it.",
	}, func() float64 { return float64(in.waitedMicros.Load()) / 1e6 })
}

// admit returns when the node has time for what a connection has read. last is what it has returned for that
// connection before. Within one lap, a connection waits only once, so that a large body doesn't crawl.
func (in *intake) admit(last *lap) *lap {
	now := in.lap.Load()
	switch {
	case now == nil:
		if in.reads.Add(1)%readsPerLap == 0 {
			in.begin()
		}
		return nil
	case now == last, in.waiting.Load() == 0 && !now.isOver():
		return now
	}
	return in.wait()
}

// giveWay is socket.Yield that also lets the input go first that waits here. That part has no limit.
func (in *intake) giveWay(limit time.Duration) {
	in.yield(limit)
	if in.waiting.Load() > 0 {
		in.wait()
	}
}

// behind returns how long the oldest input has waited here.
func (in *intake) behind() time.Duration {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.queue) == 0 {
		return 0
	}
	return time.Since(in.queue[0].arrived)
}

func (in *intake) begin() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lap.CompareAndSwap(nil, &lap{time.Now()}) {
		go in.runLaps()
	}
}

// runLaps goes through Go's queue again and again, until no input waits here.
func (in *intake) runLaps() {
	for more := true; more; {
		in.yield(lostLap)
		in.mu.Lock()
		if more = len(in.queue) > 0; more {
			in.lap.Store(&lap{time.Now()})
			in.wake()
		} else {
			in.lap.Store(nil)
		}
		in.mu.Unlock()
	}
}

func (in *intake) wait() *lap {
	own := input{time.Now(), make(chan struct{})}
	in.mu.Lock()
	if in.lap.Load() == nil {
		in.mu.Unlock()
		return nil
	}
	in.queue = append(in.queue, own)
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
		in.wake()
	}
	return now
}

// wake lets one reader for each processor go. Each wakes the next only when it runs, so the clock sees what they
// cost. It needs in.mu.
func (in *intake) wake() {
	for ; in.woken < in.processors && len(in.queue) > 0; in.woken++ {
		close(in.queue[0].admitted)
		in.queue = in.queue[1:]
		in.waiting.Add(-1)
	}
}
