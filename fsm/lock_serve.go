package fsm

import (
	"math"
	"slices"
)

// stepsOfWaiter is what it costs to serve a waiter. A look at a waiter or a slot is one step.
const stepsOfWaiter = 16

// mayServe spends steps of this log entry on serving queues. If there are none left, it leaves all queues to
// TaskServe. Until that reaches them, their waiters keep their places, and nobody overtakes them.
func (d *draft) mayServe(steps int) bool {
	if d.served >= d.s.stride(TaskServe) {
		d.s.queueSweep(TaskServe, "")
		return false
	}
	d.served += steps
	return true
}

// serveQueues grants all locks that are possible after the resources became free, or after waiters
// for them left. Waiters are served in the order in which they joined, across all queues that
// overlap them. A waiter who may not have the lock any more leaves the queue, because an acquire
// would be refused as well. So does one whose lock would exceed a limit, or whose value would be
// refused.
func (d *draft) serveQueues(resources ...string) {
	if d.s.waiters.Len() == 0 {
		return
	}
	heads := newHeads()
	for _, resource := range resources {
		if !d.addHeads(heads, resource) {
			return
		}
	}
	d.serve(heads, resources)
}

// serveRest does a stride of TaskServe, and returns where it has stopped.
func (d *draft) serveRest(rest stretch) string {
	d.served = 0
	for w := d.s.firstWaiterFrom(rest.from, 0); w != nil; w = d.s.firstWaiterFrom(w.Resource, math.MaxUint64) {
		heads := newHeads()
		heads.Set(w)
		if d.served >= d.s.stride(TaskServe) || !d.serve(heads, nil) {
			return w.Resource
		}
	}
	return rest.to
}

// newHeads returns a tree for the first waiters of queues, in the order in which they joined.
func newHeads() sortedSet[*Waiter] {
	return newSortedSet(func(x, y *Waiter) bool { return x.Order < y.Order })
}

// addHeads adds the heads of the queues that overlap resource, and reports whether there was time for all.
func (d *draft) addHeads(heads sortedSet[*Waiter], resource string) bool {
	for w := range d.s.overlappingWaiters(resource) {
		if !d.mayServe(1) {
			return false
		}
		heads.Set(w)
	}
	return true
}

// serve serves heads and the waiters behind them, and reports whether there was time for all. heads has those
// of all queues that overlap resources.
func (d *draft) serve(heads sortedSet[*Waiter], resources []string) bool {
	blocked := newSortedMap[string, struct{}]() // below Level3, resources of waiters that go on waiting
	var found *Waiter                           // by a search, which the next entry would have to repeat
	for w, more := heads.PopMin(); more; w, more = heads.PopMin() {
		if w != found && !d.mayServe(stepsOfWaiter) {
			return false
		}
		switch resource := d.freeResourceFor(w, blocked); {
		case resource == "":
			if d.s.level < Level3 {
				blocked.Set(w.Resource, struct{}{})
			} else if found = d.waiterForMoreSlots(w); found != nil {
				heads.Set(found)
			}
			continue
		case !d.mayLock(w) || d.checkLockLimits(w) != nil || d.checkLeaseKey(d.s.leaseKeys.get(w.wait()), w, resource) != nil:
			d.addEffectEvent(d.endWait(w, WaitOver))
		default:
			d.leaveQueue(w)
			d.addEffectEvent(d.grantLock(w, resource, false))
			if resource == w.Resource {
				continue // its lock blocks all that w has blocked
			}
		}
		next := d.s.firstWaiterFrom(w.Resource, w.Order)
		follows := next != nil && next.Resource == w.Resource
		if follows {
			heads.Set(next)
		}
		// w also blocked waiters outside resources. At Level1, the next of its own queue overtakes them.
		covered := slices.ContainsFunc(resources, func(r string) bool { return Covers(r, w.Resource) })
		if !covered && (!follows || d.s.level >= Level2) && !d.addHeads(heads, w.Resource) {
			return false
		}
	}
	return true
}

// freeResourceFor returns the resource whose lock w can have now, or "". blocked has the resources of
// earlier waiters.
func (d *draft) freeResourceFor(w *Waiter, blocked sortedMap[string, struct{}]) string {
	if c := d.s.slotChoices.get(w.wait()); c != nil {
		d.served += int(c.Slots)
		return d.s.freeSlot(c, w.Order)
	}
	if overlapsAny(blocked, w.Resource) || d.s.overlappingLock(w.Resource) != nil || d.s.level >= Level3 && d.overtakes(w) {
		return ""
	}
	return w.Resource
}

// overtakes reports whether w must let an earlier waiter go first. TaskServe may have yet to reach that one.
func (d *draft) overtakes(w *Waiter) bool {
	for other := range d.s.rivals(w.Resource) {
		if d.served++; other.Order < w.Order {
			return true
		}
	}
	return false
}

// overlapsAny reports whether resource overlaps one of others.
func overlapsAny(others sortedMap[string, struct{}], resource string) bool {
	for r := range covering(resource) {
		if _, found := others.Get(r); found {
			return true
		}
	}
	found := false
	if isPrefix(resource) {
		walkMap(others).Ascend(resource, func(r string, _ struct{}) bool {
			found = Covers(resource, r)
			return false
		})
	}
	return found
}
