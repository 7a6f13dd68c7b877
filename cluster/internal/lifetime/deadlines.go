package lifetime

import (
	"container/heap"
	"context"
	"sync"
	"time"
)

// Call is a write or a read that is under way. Withdraw ends it at once, unless it has its answer already.
type Call interface{ Withdraw(reason error) }

// AwaitCall starts a call and waits for its answer. It withdraws the call if ctx ends first.
func AwaitCall[T any](ctx context.Context, start func(done func(T, error)) Call) (T, error) {
	var result struct {
		value T
		err   error
	}
	answered := make(chan struct{})
	call := start(func(value T, err error) {
		result.value, result.err = value, err
		close(answered)
	})
	select {
	case <-answered:
	case <-ctx.Done():
		call.Withdraw(ctx.Err())
		<-answered
	}
	return result.value, result.err
}

// Refused is a call that got its answer before it began.
type Refused struct{}

// Withdraw does nothing.
func (Refused) Withdraw(error) {}

// Deadlines knows all calls that are under way. It withdraws them when their time is over, or when
// the node stops. They share one timer, which a call rarely has to move.
type Deadlines struct {
	begin time.Time // all times count from here

	// Guarded by mu.
	mu      sync.Mutex
	open    deadlineHeap
	timer   *time.Timer
	rings   time.Duration // when timer fires
	stopped bool
}

// Deadline is the part of a call that belongs to deadlines.
type Deadline struct {
	call     Call
	at       time.Duration
	position int // in the heap, from 1; 0 if it is not in there
	answered bool
}

const noDeadline = time.Duration(1<<63 - 1)

func newDeadlines() *Deadlines { return &Deadlines{begin: time.Now(), rings: noDeadline} }

// Add makes sure that call is withdrawn at the given time. The zero time means no limit.
func (d *Deadlines) Add(entry *Deadline, call Call, at time.Time) {
	entry.call, entry.at = call, noDeadline
	if !at.IsZero() {
		entry.at = at.Sub(d.begin)
	}
	d.mu.Lock()
	stopped := d.stopped
	if !stopped && !entry.answered {
		heap.Push(&d.open, entry)
		d.ringBy(entry.at)
	}
	d.mu.Unlock()
	if stopped {
		call.Withdraw(ErrStopping)
	}
}

// Finish forgets a call. It is true only the first time, and that caller delivers the answer.
func (d *Deadlines) Finish(entry *Deadline) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if entry.position != 0 {
		heap.Remove(&d.open, entry.position-1)
	}
	first := !entry.answered
	entry.answered = true
	return first
}

// All returns the calls that are under way.
func (d *Deadlines) All() []Call {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls := make([]Call, len(d.open))
	for i, entry := range d.open {
		calls[i] = entry.call
	}
	return calls
}

func (d *Deadlines) ringBy(at time.Duration) {
	if at >= d.rings {
		return
	}
	d.rings = at
	if wait := max(at, 0) - time.Since(d.begin); d.timer == nil {
		d.timer = time.AfterFunc(wait, func() { d.withdrawUntil(time.Since(d.begin), context.DeadlineExceeded) })
	} else {
		d.timer.Reset(wait)
	}
}

// stop withdraws all calls, and those that are added later.
func (d *Deadlines) stop() {
	d.mu.Lock()
	d.stopped = true
	if d.timer != nil {
		d.timer.Stop()
	}
	d.mu.Unlock()
	d.withdrawUntil(noDeadline, ErrStopping)
}

func (d *Deadlines) withdrawUntil(now time.Duration, reason error) {
	var due []Call
	d.mu.Lock()
	for len(d.open) > 0 && d.open[0].at <= now {
		due = append(due, d.open[0].call)
		heap.Pop(&d.open)
	}
	d.rings = noDeadline
	if len(d.open) > 0 {
		d.ringBy(d.open[0].at)
	}
	d.mu.Unlock()
	for _, call := range due {
		call.Withdraw(reason)
	}
}

// deadlineHeap implements heap.Interface. The earliest deadline comes first.
type deadlineHeap []*Deadline

func (h deadlineHeap) Len() int           { return len(h) }
func (h deadlineHeap) Less(i, j int) bool { return h[i].at < h[j].at }

func (h deadlineHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i+1, j+1
}

func (h *deadlineHeap) Push(entry any) {
	*h = append(*h, entry.(*Deadline))
	(*h)[len(*h)-1].position = len(*h)
}

func (h *deadlineHeap) Pop() any {
	last := len(*h) - 1
	entry := (*h)[last]
	entry.position, (*h)[last] = 0, nil
	*h = (*h)[:last]
	return entry
}
