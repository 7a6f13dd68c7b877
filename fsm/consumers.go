package fsm

import "strings"

// A consumer of configuration reports its state in a key that ends with a lease. Nobody works under
// that lease, so from Level3 on it gives way:
//
//  1. It blocks no lock on a prefix above it, and neither does an acquire that waits for it.
//  2. The grant of such a lock releases it first. So locks that overlap are still never held together.
//  3. It counts apart from its principal's other locks and waiters.
//  4. If there are more than one log entry can release, only an acquire that waits gets the lock.
const (
	consumersPrefix = "rollouts/"
	consumersFolder = "/@consumers/"
)

// isConsumer reports whether resource is the key in which a consumer reports.
func isConsumer(resource string) bool {
	return strings.HasPrefix(resource, consumersPrefix) && !isPrefix(resource) && strings.Contains(resource, consumersFolder)
}

// givesWay reports whether the lock or the waiter of other is ignored by an acquire of resource, which
// overlaps it.
func (s *State) givesWay(other, resource string) bool {
	return s.level >= Level3 && other != resource && isConsumer(other)
}

// releaseConsumers ends the leases that give way to a grant of resource, but no more than most. It returns
// how many those were. No other lock is held under resource.
func (d *draft) releaseConsumers(resource string, most int) int {
	if !isPrefix(resource) {
		return 0
	}
	var consumers []string
	for consumer := range within(d.s.locked, shorten(under(resource), d.s.locked, most)) {
		consumers = append(consumers, consumer)
	}
	for _, consumer := range consumers {
		d.addEffectEvent(d.release(d.s.Fence(consumer)))
	}
	return len(consumers)
}

// makeWay releases consumers for a waiter that is next for resource, and reports whether there was time for
// all. New ones queue behind the waiter.
func (d *draft) makeWay(resource string) bool {
	for d.releaseConsumers(resource, 1) > 0 {
		if !d.mayServe(stepsOfWaiter) {
			return false
		}
	}
	return true
}

// surplusConsumer returns the fence of a lock under resource that is beyond what one log entry can release,
// or nil.
func (s *State) surplusConsumer(resource string) *Fence {
	if !isPrefix(resource) || !strings.HasPrefix(resource, consumersPrefix) {
		return nil
	}
	all := under(resource)
	if r := shorten(all, s.locked, s.stride(TaskServe)/stepsOfWaiter); r != all {
		return s.Fence(r.to)
	}
	return nil
}

// usage counts locks or waiters by principal. Without access control there is none.
type usage struct{ ordinary, consumers tally }

func newUsage() usage { return usage{newTally(), newTally()} }

func (u usage) copy() usage { return usage{u.ordinary.copy(), u.consumers.copy()} }

func (u usage) add(principal, resource string, change int64) {
	switch {
	case principal == "":
	case isConsumer(resource):
		u.consumers.add(principal, change)
	default:
		u.ordinary.add(principal, change)
	}
}

// checkUsage refuses w if its principal has reached a limit. For consumers, a limit below the default
// doesn't count.
func (d *draft) checkUsage(u usage, w *Waiter, name string, limit, usual int64) *Decision {
	used := u.ordinary.get(w.Principal)
	switch {
	case d.s.level < Level3:
		used += u.consumers.get(w.Principal)
	case isConsumer(w.Resource):
		used, limit = u.consumers.get(w.Principal), max(limit, usual)
	}
	if used >= limit {
		return d.refuseLimit(name, limit)
	}
	return nil
}
