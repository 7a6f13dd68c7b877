package storage

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's heartbeats use neither the disk nor Raft's main loop. So a leader whose disk or main
// loop hangs remains the leader, and commits nothing for ever (hashicorp/raft #503). The watchdog
// finds the call that hangs. The node can then stop, and the others elect a leader that works.

// stallTicks is the number of ticks in the limit. A stall is reported between one limit and one
// tick more.
const stallTicks = 10

// stallSlots is how many calls are watched at once. If there are more, the others are waiting
// behind a stall that the watched calls show.
const stallSlots = 64

// Watchdog notices calls that do not return. It measures time in ticks of its own ticker instead
// of by a clock. So a process that was stopped for a minute sees one tick, and no stall.
type Watchdog struct {
	name  string
	limit time.Duration
	raise func(error)

	ticks atomic.Uint64
	next  atomic.Uint64             // where the next call looks first
	slots [stallSlots]atomic.Uint64 // 0: free, else the tick of the start << 8 | Call
	quit  chan struct{}
	once  sync.Once

	// logSteps counts the steps that changes of the log have completed since the last tick. A step has two syncs
	// at most. A change may take several, and wait for those of another change, so each step restarts its time.
	logSteps atomic.Uint64
}

// StartWatchdog starts to watch. It calls raise at most once.
func StartWatchdog(name string, limit time.Duration, raise func(error)) *Watchdog {
	w := newWatchdog(name, limit, raise)
	go w.run()
	return w
}

func newWatchdog(name string, limit time.Duration, raise func(error)) *Watchdog {
	return &Watchdog{name: name, limit: limit, raise: raise, quit: make(chan struct{})}
}

// Stop ends the watch. It does not wait for raise, which may be the reason for the stop.
func (w *Watchdog) Stop() { w.once.Do(func() { close(w.quit) }) }

func (w *Watchdog) run() {
	ticker := time.NewTicker(w.limit / stallTicks)
	defer ticker.Stop()
	for {
		select {
		case <-w.quit:
			return
		case <-ticker.C:
		}
		if call, stalled := w.tick(); stalled {
			w.raise(w.report(call))
			return
		}
	}
}

func (w *Watchdog) report(call Call) error {
	if call == MainLoop {
		return fmt.Errorf("raft stalled: its main loop has not responded for more than %s", w.limit)
	}
	return fmt.Errorf("disk stalled: %s under %s has not returned for more than %s", call, w.name, w.limit)
}

// tick begins the next tick. It returns a call that has stalled, if there is one.
func (w *Watchdog) tick() (call Call, stalled bool) {
	now, logMoves := w.ticks.Add(1), w.logSteps.Swap(0) > 0
	var question *atomic.Uint64 // the slot of MainLoop
	var asked uint64            // what it holds
	busy := false               // something is under way that the main loop may wait for
	for i := range w.slots {
		mark := w.slots[i].Load()
		// A call may begin at any moment of its first tick, so that one does not count.
		old := now-mark>>8 > stallTicks
		switch call := Call(mark & 0xFF); {
		case mark == 0:
		case call == MainLoop:
			question, asked = &w.slots[i], mark
		case logMoves && (call == callStoreLogs || call == callDeleteRange):
			w.slots[i].CompareAndSwap(mark, max(now-1, mark>>8)<<8|uint64(call))
			busy = true
		case old && call != Unlimited:
			return call, true
		default:
			busy = true
		}
	}
	switch {
	case question == nil:
		return 0, false
	case busy: // the main loop may be waiting for it, so its time begins again
		question.CompareAndSwap(asked, now<<8|uint64(MainLoop))
		return 0, false
	}
	return MainLoop, now-asked>>8 > stallTicks
}

// Begin watches a call until its End. A nil Watchdog watches nothing.
func (w *Watchdog) Begin(call Call) Running {
	if w == nil {
		return Running{}
	}
	mark := w.ticks.Load()<<8 | uint64(call)
	at := w.next.Add(1)
	for i := range uint64(stallSlots) {
		slot := &w.slots[(at+i)%stallSlots]
		if slot.CompareAndSwap(0, mark) {
			return Running{slot}
		}
	}
	return Running{}
}

// Running is a call that is being watched.
type Running struct{ slot *atomic.Uint64 }

// End says that the call has returned.
func (r Running) End() {
	if r.slot != nil {
		r.slot.Store(0)
	}
}

// Call is a kind of call. Zero is none.
type Call uint8

const (
	callFirstIndex Call = iota + 1
	callLastIndex
	callGetLog
	callStoreLogs
	callDeleteRange
	callStableSet
	callStableGet
	MainLoop  // a question to Raft's main loop, which answers at once unless it hangs
	Unlimited // work without a limit, for which the main loop may have to wait
)

func (c Call) String() string {
	switch c {
	case callFirstIndex:
		return "log store FirstIndex"
	case callLastIndex:
		return "log store LastIndex"
	case callGetLog:
		return "log store GetLog"
	case callStoreLogs:
		return "log store StoreLogs"
	case callDeleteRange:
		return "log store DeleteRange"
	case callStableSet:
		return "stable store Set"
	case callStableGet:
		return "stable store Get"
	}
	return fmt.Sprintf("store call %d", uint8(c))
}

// watchedLog is a raft.LogStore whose calls are watched.
type watchedLog struct {
	inner raft.LogStore
	watch *Watchdog
}

func (l watchedLog) FirstIndex() (uint64, error) {
	defer l.watch.Begin(callFirstIndex).End()
	return l.inner.FirstIndex()
}

func (l watchedLog) LastIndex() (uint64, error) {
	defer l.watch.Begin(callLastIndex).End()
	return l.inner.LastIndex()
}

func (l watchedLog) GetLog(index uint64, log *raft.Log) error {
	defer l.watch.Begin(callGetLog).End()
	return l.inner.GetLog(index, log)
}

func (l watchedLog) StoreLog(log *raft.Log) error {
	defer l.watch.Begin(callStoreLogs).End()
	return l.inner.StoreLog(log)
}

func (l watchedLog) StoreLogs(logs []*raft.Log) error {
	defer l.watch.Begin(callStoreLogs).End()
	return l.inner.StoreLogs(logs)
}

func (l watchedLog) DeleteRange(low, high uint64) error {
	defer l.watch.Begin(callDeleteRange).End()
	return l.inner.DeleteRange(low, high)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l watchedLog) IsMonotonic() bool { return isMonotonic(l.inner) }

// watchedStable is a raft.StableStore whose calls are watched.
type watchedStable struct {
	inner raft.StableStore
	watch *Watchdog
}

func (s watchedStable) Set(key, value []byte) error {
	defer s.watch.Begin(callStableSet).End()
	return s.inner.Set(key, value)
}

func (s watchedStable) Get(key []byte) ([]byte, error) {
	defer s.watch.Begin(callStableGet).End()
	return s.inner.Get(key)
}

func (s watchedStable) SetUint64(key []byte, value uint64) error {
	defer s.watch.Begin(callStableSet).End()
	return s.inner.SetUint64(key, value)
}

func (s watchedStable) GetUint64(key []byte) (uint64, error) {
	defer s.watch.Begin(callStableGet).End()
	return s.inner.GetUint64(key)
}
