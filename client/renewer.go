package client

import (
	"container/heap"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

const (
	// clockCheckInterval is how often the renewer compares the clocks to find out whether the machine
	// was suspended. Context can end this much too late after the machine wakes up, because timers
	// stop during a suspend.
	clockCheckInterval = 250 * time.Millisecond
	// clockStep is the smallest jump of the wall clock that counts as a suspend.
	clockStep = 10 * time.Millisecond

	// renewEarly is how early a renewal may be sent to travel with others. They then share system
	// calls and a log entry.
	renewEarly = 50 * time.Millisecond
	// maxRenewing limits the renewals that are under way. After an election all leases are due, and
	// would overload the new leader. Renewals that hang stop counting at the next clock check.
	// It is as many as a principal may have by default.
	maxRenewing = 512
)

// renewer decides when the leases of a client are renewed. Between renewals a lease costs neither a
// goroutine nor a timer. The zero value is ready for use.
type renewer struct {
	mu       sync.Mutex // guards the fields below; lock it before Lease.mu
	leases   map[*Lease]struct{}
	queue    leaseQueue // the leases that are not due, and some that have ended
	overdue  []*Lease   // those that wait because of maxRenewing, in order
	renewing int
	urgent   int         // how many of the leases need the reserved connection
	timer    *time.Timer // calls run while there are leases
	wakeAt   time.Time   // of timer

	checked time.Time     // when the clocks were last compared
	gained  time.Duration // by the wall clock, since the leases were last checked
}

// add renews l until its Context ends.
func (r *renewer) add(l *Lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.leases) == 0 {
		c := l.client
		r.leases, r.checked = make(map[*Lease]struct{}), time.Now()
		r.wakeAt = r.checked.Add(clockCheckInterval)
		r.timer = time.AfterFunc(clockCheckInterval, func() { r.run(c) })
	}
	r.leases[l] = struct{}{}
	if l.traffic == traffic.Urgent {
		r.urgent++
		r.wakeBy(time.Now().Add(clockCheckInterval))
	}
	r.queue.add(l, l.rest())
	r.wakeIfDue()
}

// remove forgets a lease whose Context has ended.
func (r *renewer) remove(l *Lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.leases, l)
	if l.traffic == traffic.Urgent {
		r.urgent--
	}
	if len(r.queue) > 2*len(r.leases) {
		r.queue = slices.DeleteFunc(r.queue, func(q queuedLease) bool { return q.lease.ctx.Err() != nil })
		heap.Init(&r.queue)
	}
	if len(r.leases) == 0 {
		r.timer.Stop()
		r.overdue = nil
	}
}

// run starts the renewals that are due.
func (r *renewer) run(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.leases) == 0 {
		return
	}
	now := time.Now()
	if now.Sub(r.checked) >= clockCheckInterval {
		r.checkClocks(now, c.wallTime)
		r.renewing = 0
		if r.urgent > 0 {
			go c.reserveConnection()
		}
	}
	if len(r.queue) > 0 && !r.queue[0].due.After(now) {
		for len(r.queue) > 0 && r.queue[0].due.Sub(now) < renewEarly {
			l := heap.Pop(&r.queue).(*Lease)
			if r.renewing+len(r.overdue) >= maxRenewing { // it has to wait
				l.endIfExpired() // sets its timer
			}
			r.overdue = append(r.overdue, l)
		}
	}
	r.startOverdue()
	r.wakeAt = r.checked.Add(clockCheckInterval)
	if r.urgent == 0 && len(r.overdue) == 0 { // no work must stop for a report, and a fleet has thousands
		r.wakeAt = r.checked.Add(nodes.MaxPatientPause)
	}
	r.timer.Reset(time.Until(r.wakeAt))
	r.wakeIfDue()
}

func (r *renewer) startOverdue() {
	if n := min(len(r.overdue), maxRenewing-r.renewing); n > 0 {
		r.renewing += n
		go r.overdue[0].client.renewTogether(r.overdue[:n])
		r.overdue = r.overdue[n:]
	}
}

// finish notes that a renewal of l has ended. If it has failed, the next one follows after pause.
func (r *renewer) finish(l *Lease, pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renewing = max(0, r.renewing-1)
	if l.ctx.Err() == nil {
		if pause > 0 {
			r.queue.add(l, time.Now().Add(pause))
		} else {
			r.queue.add(l, l.rest())
		}
		r.wakeIfDue()
	}
	if r.renewing <= maxRenewing/2 { // many can go together
		r.startOverdue()
	}
}

// wakeIfDue sets the timer for the next renewal.
func (r *renewer) wakeIfDue() {
	if len(r.queue) > 0 {
		r.wakeBy(r.queue[0].due)
	}
}

func (r *renewer) wakeBy(t time.Time) {
	if t.Before(r.wakeAt) {
		r.wakeAt = t
		r.timer.Reset(time.Until(t))
	}
}

// checkClocks lets all leases count their time again if the machine was suspended.
func (r *renewer) checkClocks(now time.Time, wall func(time.Time) time.Time) {
	r.gained = max(0, r.gained+wall(now).Sub(wall(r.checked))-now.Sub(r.checked))
	r.checked = now
	if r.gained < clockStep {
		return
	}
	r.gained = 0
	for l := range r.leases {
		l.endIfExpired()
	}
	for i, q := range r.queue {
		r.queue[i].due = q.lease.renewAt()
	}
	heap.Init(&r.queue)
}

// leaseQueue is a heap of leases. The first is the next to be renewed.
// It never reads the leases themselves, because they are scattered in memory.
type leaseQueue []queuedLease

type queuedLease struct {
	due   time.Time
	lease *Lease
}

// add is heap.Push without an allocation.
func (q *leaseQueue) add(l *Lease, due time.Time) {
	*q = append(*q, queuedLease{due, l})
	heap.Fix(q, len(*q)-1)
}

func (q leaseQueue) Len() int           { return len(q) }
func (q leaseQueue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q leaseQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *leaseQueue) Push(x any)        { *q = append(*q, x.(queuedLease)) }

func (q *leaseQueue) Pop() any {
	last := len(*q) - 1
	l := (*q)[last].lease
	(*q)[last], *q = queuedLease{}, (*q)[:last]
	return l
}
