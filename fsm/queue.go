package fsm

import (
	"slices"

	"github.com/tidwall/btree"
)

// Wait names an acquire that waited in a queue.
type Wait struct{ Resource, RequestID string }

// joinQueue puts the acquire at the end of the queue for its resource.
func (op *Acquire) joinQueue(b *Batch) Decision {
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	ahead := b.s.QueueLength(op.Resource)
	if ahead >= MaxWaiters {
		return *b.refuseLimit("waiters", MaxWaiters)
	}
	if b.s.waiters.Len() >= MaxWaitersTotal {
		return *b.refuseLimit("waitersTotal", MaxWaitersTotal)
	}
	w := op.waiter(b)
	w.Node, w.DeadlineMs = op.Node, b.s.clockMs+op.WaitMs
	if limits := AccessOf(b.s).LimitsOf(w.Principal); b.s.waitsOf.get(w.Principal) >= limits.Waiters {
		return *b.refuseLimit("principalWaiters", limits.Waiters)
	}
	if refusal := b.checkStoreSize(w.Size(), b.s.lockSizeLimit(op.Resource)); refusal != nil {
		return *refusal
	}
	w.Order = b.nextRevision()
	b.s.enqueue(w)
	return w.decision(ahead, b.s.clockMs)
}

// continueWait answers the resend of an acquire that waits. It keeps its place in the queue, and
// waits for as long as the resend says from now on.
func (op *Acquire) continueWait(b *Batch, w *Waiter) Decision {
	if op.WaitMs == 0 {
		in, _ := b.s.findBlocker(op.Resource)
		b.withdrawWaiter(w)
		return *b.refuseHeld(in)
	}
	next := *w
	next.DeadlineMs, next.Node = b.s.clockMs+op.WaitMs, op.Node
	next.setCaller(b)
	b.s.dequeue(w)
	b.s.enqueue(&next)
	b.s.removeAbsence(Wait{w.Resource, w.RequestID})
	ahead := int64(0)
	for other := range b.s.Queue(w.Resource) {
		if other.Order == w.Order {
			break
		}
		ahead++
	}
	return next.decision(ahead, b.s.clockMs)
}

// decision returns the answer to an acquire that waits behind ahead others.
func (w *Waiter) decision(ahead, clockMs int64) Decision {
	return Decision{
		Outcome: OutcomeWaiting, Code: Waiting, Revision: w.Order, Holder: w.Holder,
		TTLMs: w.TTLMs, DeadlineMs: w.DeadlineMs, RemainingMs: w.DeadlineMs - clockMs,
		Mode: w.Mode, Ahead: ahead,
	}
}

// enqueue adds a waiter and its deadline.
func (s *State) enqueue(w *Waiter) {
	s.addWaiter(w)
	s.deadlines.Set(deadline{atMs: w.DeadlineMs, resource: w.Resource, request: w.RequestID})
}

func (s *State) dequeue(w *Waiter) {
	s.removeWaiter(w)
	s.deadlines.Delete(deadline{atMs: w.DeadlineMs, resource: w.Resource, request: w.RequestID})
}

// withdrawWaiter ends the wait of the command's own request. It returns the revision of that.
func (b *Batch) withdrawWaiter(w *Waiter) uint64 {
	d := b.endWait(w, Withdrawn)
	b.addRequestEvent(d)
	b.serveQueues(w.Resource)
	return d.Revision
}

// waitIsOver ends a wait whose time is over.
func (d *draft) waitIsOver(w *Waiter) {
	d.addEffectEvent(d.endWait(w, WaitOver))
	d.serveQueues(w.Resource)
}

// endWait takes a waiter out of the queue without a lock. The caller adds the event it returns,
// and serves the waiters behind.
func (d *draft) endWait(w *Waiter, code Code) Decision {
	d.leaveQueue(w)
	d.s.removeAbsence(Wait{w.Resource, w.RequestID})
	return Decision{
		Op: KindAcquire, Code: code, Resource: w.Resource, Revision: d.nextRevision(), Holder: w.Holder,
		TTLMs: w.TTLMs, DeadlineMs: w.DeadlineMs, Mode: w.Mode,
	}
}

func (d *draft) leaveQueue(w *Waiter) {
	d.s.dequeue(w)
	d.ended = append(d.ended, Wait{w.Resource, w.RequestID})
}

// serveQueues grants all locks that are possible after the resources became free, or after waiters
// for them left. Waiters are served in the order in which they joined, across all queues that
// overlap them. A waiter who may not have the lock any more leaves the queue, because an acquire
// would be refused as well. So does one whose lock would exceed a limit.
func (d *draft) serveQueues(resources ...string) {
	heads := btree.NewBTreeGOptions(func(x, y *Waiter) bool { return x.Order < y.Order }, treeOptions)
	addHeads := func(resource string) {
		for w := range d.s.overlappingWaiters(resource) {
			heads.Set(w)
		}
	}
	for _, resource := range resources {
		addHeads(resource)
	}
	blocked := new(btree.Map[string, struct{}]) // resources of waiters that go on waiting
	for {
		w, more := heads.PopMin()
		switch {
		case !more:
			return
		case overlapsAny(blocked, w.Resource) || d.s.overlappingLock(w.Resource) != nil:
			blocked.Set(w.Resource, struct{}{})
		case !d.mayLock(w) || d.checkLockLimits(w, 0) != nil:
			d.addEffectEvent(d.endWait(w, WaitOver))
			next := d.s.firstWaiterFrom(w.Resource, 0)
			if next != nil && next.Resource == w.Resource {
				heads.Set(next)
			} else if !slices.ContainsFunc(resources, func(r string) bool { return Covers(r, w.Resource) }) {
				// It also blocked waiters outside resources.
				addHeads(w.Resource)
			}
		default:
			d.leaveQueue(w)
			d.addEffectEvent(d.grantLock(w, false))
		}
	}
}

// overlapsAny reports whether resource overlaps one of others.
func overlapsAny(others *btree.Map[string, struct{}], resource string) bool {
	for r := range covering(resource) {
		if _, found := others.Get(r); found {
			return true
		}
	}
	found := false
	if isPrefix(resource) {
		others.Ascend(resource, func(r string, _ struct{}) bool {
			found = Covers(resource, r)
			return false
		})
	}
	return found
}

// WaitResult returns the final decision on an acquire that has stopped waiting: the lock if it
// still holds it, or else why it has none. The acquire must not be absent, see IsAbsent.
func (s *State) WaitResult(w Wait) Decision {
	f, record := s.Fence(w.Resource), s.findRecord(recordKey(w.Resource, w.RequestID))
	var d Decision
	if f != nil && f.Lock != nil && f.Lock.RequestID == w.RequestID {
		d = grantDecision(f, OutcomeApplied, s.clockMs)
		d.Fingerprint, d.WallMs = f.Lock.Fingerprint, f.Lock.WallMs
	} else {
		d = *(&draft{s: s}).refuseWait(w.Resource, f, record)
	}
	d.Op, d.Resource, d.RequestID, d.ClockMs = KindAcquire, w.Resource, w.RequestID, s.clockMs
	return d
}

// refuseWait says why an acquire that waited has no lock. record is that of its request, or nil.
func (d *draft) refuseWait(resource string, f *Fence, record *Record) *Decision {
	switch {
	case record != nil && record.isSealed():
		return d.refuse(RequestSealed)
	case record != nil:
		return d.refuseEndedLease(f, record)
	}
	if in, blocked := d.s.findBlocker(resource); blocked {
		return d.refuseHeld(in)
	}
	if refusal := d.checkLockLimits(&Waiter{Resource: resource}, 0); refusal != nil {
		return refusal
	}
	return d.refuse(LockHeld)
}
