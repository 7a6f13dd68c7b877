package fsm

import (
	"cmp"
	"iter"
	"math"
	"strings"
)

// waiterTable holds the acquires that wait for a lock. Each resource has its own queue.
type waiterTable struct {
	waiters      sortedMap[string, *Waiter] // by recordKey
	queues       sortedSet[*Waiter]         // by resource and, within it, Waiter.Order
	queueLengths tally                      // by resource
	waitsOf      tally                      // by principal; without access control there is none

	waiterBytes int64
}

func newWaiterTable() waiterTable {
	return waiterTable{
		waiters:      newSortedMap[string, *Waiter](),
		queues:       newSortedSet(queuedBefore),
		queueLengths: newTally(),
		waitsOf:      newTally(),
	}
}

func queuedBefore(a, b *Waiter) bool {
	return cmp.Or(strings.Compare(a.Resource, b.Resource), cmp.Compare(a.Order, b.Order)) < 0
}

func (t *waiterTable) copy() waiterTable {
	next := *t
	next.waiters, next.queues, next.queueLengths = t.waiters.Copy(), t.queues.Copy(), t.queueLengths.copy()
	next.waitsOf = t.waitsOf.copy()
	return next
}

// Waiter returns a waiting acquire by its resource and request ID, or nil.
func (t *waiterTable) Waiter(resource, id string) *Waiter {
	w, _ := t.waiters.Get(recordKey(resource, id))
	return w
}

// Waiters yields all waiters, in order of resource and request ID.
func (t *waiterTable) Waiters() iter.Seq[*Waiter] { return withPrefix(t.waiters, "", "") }

// Queue yields the waiters for exactly this resource. The first is served next.
func (t *waiterTable) Queue(resource string) iter.Seq[*Waiter] {
	return func(yield func(*Waiter) bool) {
		walkSet(t.queues).Ascend(&Waiter{Resource: resource}, func(w *Waiter) bool {
			return w.Resource == resource && yield(w)
		})
	}
}

// QueueLength returns the number of waiters for exactly this resource.
func (t *waiterTable) QueueLength(resource string) int64 { return t.queueLengths.get(resource) }

// overlappingWaiters yields the first waiter of each queue whose resource overlaps resource.
// The cost depends on the number of such queues, not on their length.
func (t *waiterTable) overlappingWaiters(resource string) iter.Seq[*Waiter] {
	return func(yield func(*Waiter) bool) {
		if t.waiters.Len() == 0 {
			return
		}
		for r := range covering(resource) {
			if w := t.firstWaiterFrom(r, 0); w != nil && w.Resource == r && !yield(w) {
				return
			}
		}
		if !isPrefix(resource) {
			return
		}
		w := t.firstWaiterFrom(resource, math.MaxUint64)
		for w != nil && Covers(resource, w.Resource) && yield(w) {
			w = t.firstWaiterFrom(w.Resource, math.MaxUint64)
		}
	}
}

// rivals yields the first waiter of each queue that could get a lock which overlaps resource.
func (s *State) rivals(resource string) iter.Seq[*Waiter] {
	return func(yield func(*Waiter) bool) {
		for head := range s.overlappingWaiters(resource) {
			if isPrefix(head.Resource) && s.isUnderSharedLock(resource) {
				continue
			}
			for w := range s.Queue(head.Resource) {
				if !s.mayTakeFrom(w, resource) {
					continue
				}
				if !yield(w) {
					return
				}
				break
			}
		}
	}
}

// firstWaiterFor returns the one of rivals that joined first, or nil.
func (s *State) firstWaiterFor(resource string) (first *Waiter) {
	for w := range s.rivals(resource) {
		if first == nil || w.Order < first.Order {
			first = w
		}
	}
	return first
}

// firstWaiterFrom returns the first waiter at or after this place in the queues, or nil.
func (t *waiterTable) firstWaiterFrom(resource string, order uint64) *Waiter {
	var found *Waiter
	walkSet(t.queues).Ascend(&Waiter{Resource: resource, Order: order}, func(w *Waiter) bool {
		found = w
		return false
	})
	return found
}

func (t *waiterTable) addWaiter(w *Waiter) {
	t.waiters.Set(recordKey(w.Resource, w.RequestID), w)
	t.queues.Set(w)
	t.countWaiter(w, 1)
	t.waiterBytes += w.Size()
}

func (t *waiterTable) removeWaiter(w *Waiter) {
	t.waiters.Delete(recordKey(w.Resource, w.RequestID))
	t.queues.Delete(w)
	t.countWaiter(w, -1)
	t.waiterBytes -= w.Size()
}

func (t *waiterTable) countWaiter(w *Waiter, change int64) {
	t.queueLengths.add(w.Resource, change)
	if w.Principal != "" {
		t.waitsOf.add(w.Principal, change)
	}
}
