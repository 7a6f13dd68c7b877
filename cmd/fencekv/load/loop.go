package load

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// missedAfter is how late an operation of an open loop may start. A later one is not sent, and
// counts as missed.
const missedAfter = time.Second

// Loop says how fast operations start, for how long, and on which keys. It knows nothing about the
// store, so that other stores can be measured in exactly the same way.
type Loop struct {
	Clients  int           // callers, each with one operation under way
	Rate     float64       // operations due a second; 0 starts the next one after each answer
	Poisson  bool          // with a Rate, operations are due at random instead of evenly
	Warmup   time.Duration // not measured
	Duration time.Duration // measured
	Count    int64         // stop after this many operations; 0 for the duration alone

	Prefix     string // of the keys, without the slash at the end
	Keys       int64  // how many, chosen at random
	Sequential bool   // choose keys in order instead
}

// Operation does one operation for a caller. Callers are numbered from 0. It returns the code of
// the error, or "" for a success.
type Operation func(ctx context.Context, caller int, key string) (code string)

// loopRun is one run of a Loop. Its moments are durations since start, because reading only the
// monotonic clock is cheaper.
type loopRun struct {
	Loop
	operate Operation
	start   time.Time
	next    atomic.Int64 // sequence number of the next operation
	lastDue atomic.Int64 // with Poisson, when the latest operation is due
	found   findings
}

// findings is what a run found.
type findings struct {
	mu      sync.Mutex
	elapsed time.Duration
	cpu     time.Duration           // of this process
	waited  *hdrhistogram.Histogram // µs from the moment an operation was due to its answer
	served  *hdrhistogram.Histogram // µs from the moment it was sent
	errors  map[string]int64        // by code
	sent    int64                   // all operations, also outside the measured time
	missed  int64                   // arrivals the generator was too late for
}

// longest is the longest time a histogram tells apart.
const longest = 2 * time.Minute

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, longest.Microseconds(), 3) }

// Run calls operate until the time is over, the count is reached or ctx ends.
//
// With a Rate, the loop is open: the time of an operation counts from the moment it was due. So a
// stall shows in all operations that it has delayed, not only in the one that ran into it.
func (l Loop) Run(ctx context.Context, operate Operation) *Report {
	r := &loopRun{Loop: l, operate: operate}
	r.found = findings{waited: newHistogram(), served: newHistogram(), errors: map[string]int64{}}
	r.start = time.Now()
	var all sync.WaitGroup
	for caller := range l.Clients {
		all.Go(func() { r.runCaller(ctx, caller) })
	}
	pause(ctx, l.Warmup)
	before := platform.CPUTime()
	all.Wait()
	r.found.elapsed, r.found.cpu = min(time.Since(r.start)-l.Warmup, l.Duration), platform.CPUTime()-before
	return newReport(l, &r.found)
}

func (r *loopRun) runCaller(ctx context.Context, caller int) {
	// An operation is finished even after Ctrl-C. A write that is cut off could still arrive after
	// the run has deleted its keys.
	uninterrupted := context.WithoutCancel(ctx)
	key := []byte(r.Prefix + "/")
	for now := time.Since(r.start); ctx.Err() == nil; {
		sequence, due := r.next.Add(1)-1, now
		if r.Rate > 0 {
			due = r.planArrival(sequence)
		}
		if r.Count > 0 && sequence >= r.Count || due >= r.Warmup+r.Duration {
			return
		}
		if r.Rate > 0 {
			if !pause(ctx, due-now) {
				return
			}
			if now = time.Since(r.start); now-due > missedAfter {
				r.countMissed(due)
				continue
			}
		}
		key = strconv.AppendInt(key[:len(r.Prefix)+1], r.keyNumber(sequence), 10)
		sent := now
		code := r.operate(uninterrupted, caller, string(key))
		now = time.Since(r.start)
		r.countDone(code, due, sent, now)
	}
}

// planArrival returns when the next operation of an open loop is due.
func (r *loopRun) planArrival(sequence int64) time.Duration {
	if r.Poisson {
		return time.Duration(r.lastDue.Add(int64(rand.ExpFloat64() / r.Rate * float64(time.Second))))
	}
	return time.Duration(float64(sequence) / r.Rate * float64(time.Second))
}

func (l *Loop) keyNumber(sequence int64) int64 {
	if l.Sequential {
		return sequence % l.Keys
	}
	return rand.Int64N(l.Keys)
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

func (r *loopRun) countMissed(due time.Duration) {
	if due < r.Warmup {
		return
	}
	r.found.mu.Lock()
	defer r.found.mu.Unlock()
	r.found.missed++
}

// countDone counts an operation. In an open loop it belongs to the moment it was due. In a closed
// loop it belongs to the moment of its answer, so that the operations under way at the two ends of
// the measured time even out.
func (r *loopRun) countDone(code string, due, sent, done time.Duration) {
	at := done
	if r.Rate > 0 {
		at = due
	}
	f := &r.found
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent++
	if at < r.Warmup || at >= r.Warmup+r.Duration {
		return
	}
	if code != "" {
		f.errors[code]++
		return
	}
	_ = f.waited.RecordValue(min(done-due, longest).Microseconds())
	_ = f.served.RecordValue(min(done-sent, longest).Microseconds())
}
