package server

import (
	"crypto/tls"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/sys/socket"
)

const (
	// handshakeWait is how long a hello may wait for its turn.
	handshakeWait = 7 * time.Second
	// handshakeRest is how long the client then has for the rest of the handshake.
	handshakeRest = 5 * time.Second
	// longWait is the wait from which a dropped handshake is the node's fault.
	longWait = time.Second

	// maxPause limits the time between two turns on one processor, so a busy node still gets new clients.
	maxPause = 10 * time.Millisecond
	// minPause is the shortest time that Go can sleep.
	minPause = time.Millisecond
	// pausePerStall is how much longer handshakes pause than other processes have held them up.
	pausePerStall = 2
	// maxOwed limits how long a stall is remembered.
	maxOwed = 10 * maxPause
	// maxOverdue limits how many overdue turns are under way, and so how long Raft can wait behind them.
	maxOverdue = 20 * maxPause
	// signingShare says that overdue turns may sign for one part in so many of a processor's time.
	// The rest of a handshake costs about as much at the full floor.
	signingShare = 20
)

var (
	errNoTurn = errors.New("the node is too busy for a TLS handshake")
	errHungUp = errors.New("the client hung up before its TLS handshake began")
)

// handshakes gives TLS handshakes the processor time that other work leaves. Clients answer slowness with
// new connections. If those slowed the node further, it would never recover.
//
// Each processor serves one turn at a time. A turn lasts from the complete hello of the client until the
// node begins to send its own. That is only computing, so slow and silent clients keep nobody waiting.
// After each turn the processor gives way to other work, see pause. handshakeQueue says whose turn is next.
//
// On a saturated node, a turn and its pause also wait behind every request that is ready to run. So the clock keeps
// a floor: while hellos wait, a turn begins in each interval, even if no processor is idle. See interval.
type handshakes struct {
	// Replace these before the first turn.
	onOverload  func()                    // a client has waited long, and in vain
	yield       func(limit time.Duration) // socket.Yield, or intake.giveWay
	behind      func() time.Duration      // how long the input of rested connections waits
	cpuTime     func() time.Duration      // of the process
	signingTime func() time.Duration      // of the present certificate
	processors  int

	results *prometheus.CounterVec

	mu    sync.Mutex // guards the fields below
	idle  int        // processors without a turn or a pause; negative after overdue turns
	queue handshakeQueue
	owed  time.Duration // pauses that are still to be made
	due   time.Time     // of the next turn, at the latest
	alarm *time.Timer   // for due; nil until a hello has to wait
}

// turn is the right to compute one handshake.
type turn struct {
	began   time.Time
	cpuTime time.Duration // of the process, when it began
}

func newHandshakes() *handshakes {
	h := &handshakes{
		onOverload: func() {}, yield: socket.Yield, cpuTime: platform.CPUTime, idle: runtime.GOMAXPROCS(0),
		signingTime: func() time.Duration { return 0 }, behind: func() time.Duration { return 0 }, processors: runtime.GOMAXPROCS(0),
		results: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_handshakes_total", Help: "TLS handshakes of clients that the node has begun, or has dropped because the client had left or waited too long.",
		}, []string{"result"}),
	}
	for _, result := range []string{"begun", "left", "timeout"} {
		h.results.WithLabelValues(result)
	}
	return h
}

// metrics returns the numbers of the handshakes for Prometheus.
func (h *handshakes) metrics() []prometheus.Collector {
	return []prometheus.Collector{h.results, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_handshakes_waiting", Help: "TLS handshakes of clients that wait for a processor.",
	}, func() float64 {
		h.mu.Lock()
		defer h.mu.Unlock()
		return float64(h.queue.waiting)
	})}
}

// limitingHandshakes makes each handshake with config wait for its turn. It is for a boundedListener.
func limitingHandshakes(config *tls.Config) *tls.Config {
	choose := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conn := hello.Conn.(*countedConn)
		if err := conn.beginTurn(); err != nil {
			return nil, err
		}
		_ = conn.SetDeadline(time.Now().Add(handshakeRest)) // if this fails, so does the handshake
		if slices.Contains(hello.SupportedProtos, "h2") {   // which the node prefers
			conn.Conn.Start()
		}
		return choose(hello)
	}
	return config
}

// begin waits for a turn. Call end afterwards, unless it fails.
func (h *handshakes) begin(from origin, hasHungUp func() bool) (*turn, error) {
	w := &hello{arrived: time.Now(), hasHungUp: hasHungUp, decided: make(chan error, 1)}
	h.mu.Lock()
	if h.queue.waiting == 0 && h.due.Before(w.arrived) { // a time without hellos earns no turns
		h.due = w.arrived
	}
	h.queue.add(w, from)
	h.startTurns()
	h.mu.Unlock()
	timeout := time.AfterFunc(handshakeWait, func() { h.expire(w) })
	err := <-w.decided
	timeout.Stop()
	if err != nil {
		if time.Since(w.arrived) >= longWait {
			h.onOverload()
		}
		return nil, err
	}
	return &turn{began: time.Now(), cpuTime: h.cpuTime()}, nil
}

// end ends a turn. It doesn't wait for the pause.
func (h *handshakes) end(t *turn) {
	stalled := time.Since(t.began) - (h.cpuTime() - t.cpuTime)
	go func() {
		h.pause(max(stalled, 0))
		h.mu.Lock()
		defer h.mu.Unlock()
		h.idle++
		if h.queue.waiting == 0 {
			h.owed = 0
		}
		h.startTurns()
	}()
}

// pause gives way to two kinds of work, and takes no time if there is none:
//
//  1. Other processes, such as the leader on the same machine. They have stalled the last turn, which means
//     that it took longer than the processor time of this process.
//  2. Everything in this process that is ready to run, such as Raft and the requests on open connections.
func (h *handshakes) pause(stalled time.Duration) {
	var sleep time.Duration
	h.mu.Lock()
	h.owed = min(h.owed+pausePerStall*stalled, maxOwed)
	if h.owed >= minPause {
		sleep = min(h.owed, maxPause)
		h.owed -= sleep
	}
	h.mu.Unlock()
	time.Sleep(sleep)
	h.yield(maxPause - sleep)
}

// startTurns gives the idle processors to waiting hellos, and begins the turns that are overdue. It needs h.mu.
func (h *handshakes) startTurns() {
	now, interval := time.Now(), h.interval()
	mostOverdue := h.mostOverdue(interval)
	for h.queue.waiting > 0 && -h.idle < mostOverdue {
		overdue := now.Sub(h.due)
		if h.idle <= 0 && overdue < 0 {
			h.startTurnsAfter(-overdue)
			return
		}
		w := h.queue.next()
		if w.hasHungUp() {
			h.drop(w, errHungUp, "left")
			continue
		}
		h.idle--
		h.due = now.Add(interval - min(max(overdue, 0), maxOverdue))
		h.queue.serve(w)
		h.results.WithLabelValues("begun").Inc()
		w.decided <- nil
	}
}

// mostOverdue returns how many overdue turns may be under way. Each new connection brings requests. If those made
// the open ones wait for seconds, their clients would connect again. So a node that is far behind begins fewer.
func (h *handshakes) mostOverdue(interval time.Duration) int {
	share := float64(maxOverdue) / float64(max(h.behind(), maxOverdue))
	return max(int(share*float64(maxOverdue/interval)), 1)
}

// interval returns the longest time between two turns while hellos wait. Overdue turns take their time from Raft and
// from renewals, so they are rarer with a key that signs slowly, such as one of RSA.
func (h *handshakes) interval() time.Duration {
	return max(maxPause, signingShare*h.signingTime()) / time.Duration(h.processors)
}

// startTurnsAfter sets the alarm. It needs h.mu.
func (h *handshakes) startTurnsAfter(wait time.Duration) {
	if h.alarm != nil {
		h.alarm.Reset(wait)
		return
	}
	h.alarm = time.AfterFunc(wait, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.startTurns()
	})
}

func (h *handshakes) expire(w *hello) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !w.isWaiting():
	case w.hasHungUp():
		h.drop(w, errHungUp, "left")
	default:
		h.drop(w, errNoTurn, "timeout")
	}
}

// drop refuses a waiting hello. It needs h.mu.
func (h *handshakes) drop(w *hello, err error, result string) {
	h.queue.drop(w)
	h.results.WithLabelValues(result).Inc()
	w.decided <- err
}
