// Package worker runs background work that needs no goroutine while there is none.
//
// A node has thousands of connections that are nearly always idle, and the stack of a waiting goroutine
// takes 4 to 8 KiB. A new goroutine for each piece of work would slow the busy ones, because its stack
// has to grow first. The fleets of make bench NAME=fleet need both.
package worker

import (
	"sync/atomic"
	"time"
)

const (
	busyGap = time.Millisecond       // between two pieces of work, below which the goroutine stays
	linger  = 100 * time.Millisecond // without work, after which it ends
)

// Worker calls one function in the background, never twice at once.
type Worker struct {
	work   func()
	closed <-chan struct{}
	wakes  atomic.Int64  // since the goroutine began; 0 while there is none
	woken  chan struct{} // for a goroutine that stays
	ended  time.Time     // of the last goroutine; owned by the current one
}

// New returns a Worker. Once closed is closed, it still works, but no goroutine stays.
func New(work func(), closed <-chan struct{}) *Worker {
	return &Worker{work: work, closed: closed, woken: make(chan struct{}, 1)}
}

// Wake makes sure that a call of the function begins after now. It never waits.
func (w *Worker) Wake() {
	if w.wakes.Add(1) == 1 {
		go w.run()
		return
	}
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

func (w *Worker) run() {
	if time.Since(w.ended) < busyGap {
		w.workWhileBusy()
	}
	for {
		served := w.wakes.Load()
		w.work()
		w.ended = time.Now()
		if w.wakes.CompareAndSwap(served, 0) {
			return
		}
	}
}

// workWhileBusy returns when there was no work for a while.
func (w *Worker) workWhileBusy() {
	tick := time.NewTicker(linger)
	defer tick.Stop()
	var served, servedAtTick int64
	for {
		if wakes := w.wakes.Load(); wakes != served {
			served = wakes
			w.work()
		}
		select {
		case <-w.woken:
		case <-w.closed:
			return
		case <-tick.C:
			if served == servedAtTick {
				return
			}
			servedAtTick = served
		}
	}
}
