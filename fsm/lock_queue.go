package fsm

// Wait names an acquire that waited in a queue.
type Wait struct{ Resource, RequestID string }

// joinQueue puts the acquire at the end of the queue for its resource.
func (op *Acquire) joinQueue(b *Batch) Decision {
	w, key, choice := op.waiter(b), op.leaseKey(b), op.slotChoice(b)
	if refusal := b.checkLeaseKey(key, w, op.Resource); refusal != nil {
		return *refusal
	}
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
	w.Node, w.DeadlineMs = op.Node, b.s.clockMs+op.WaitMs
	if limits := AccessOf(b.s).LimitsOf(w.Principal); b.s.waitsOf.get(w.Principal) >= limits.Waiters {
		return *b.refuseLimit("principalWaiters", limits.Waiters)
	}
	if refusal := b.checkAcquireQuota(op.Resource, op.Slots); refusal != nil {
		return *refusal
	}
	if key != nil {
		if refusal := b.checkLockQuota(op.Resource); refusal != nil {
			return *refusal
		}
	}
	if refusal := b.checkAcquireSize(op.Resource, w, key, choice, 0); refusal != nil {
		return *refusal
	}
	w.Order = b.nextRevision()
	b.s.enqueue(w)
	b.s.setLeaseKey(key)
	b.s.slotChoices.set(choice)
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
	if key := op.leaseKey(b); key != nil { // the same value, but it may have passed a newer schema
		if refusal := b.checkLeaseKey(key, w, op.Resource); refusal != nil {
			return *refusal
		}
		b.s.setLeaseKey(key)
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
	s.chargeLocks(w.Resource, w.Size())
	s.deadlines.Set(deadline{atMs: w.DeadlineMs, resource: w.Resource, request: w.RequestID})
}

func (s *State) dequeue(w *Waiter) {
	s.removeWaiter(w)
	s.chargeLocks(w.Resource, -w.Size())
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
	d.s.removeAbsence(w.wait())
	d.s.removeLeaseKey(w.wait())
	d.s.slotChoices.remove(w.wait())
	return Decision{
		Op: KindAcquire, Code: code, Resource: w.Resource, Revision: d.nextRevision(), Holder: w.Holder,
		TTLMs: w.TTLMs, DeadlineMs: w.DeadlineMs, Mode: w.Mode,
	}
}

func (d *draft) leaveQueue(w *Waiter) {
	d.s.dequeue(w)
	d.ended = append(d.ended, Wait{w.Resource, w.RequestID})
}

// WaitResult returns the final decision on an acquire that has stopped waiting: the lock if it
// still holds it, or else why it has none. The acquire must not be absent, see IsAbsent.
func (s *State) WaitResult(w Wait) Decision {
	var d Decision
	if f := s.lockOf(w); f != nil {
		d = grantDecision(f, OutcomeApplied, s.clockMs)
		d.Fingerprint, d.WallMs = f.Lock.Fingerprint, f.Lock.WallMs
	} else {
		d = *(&draft{s: s}).refuseWait(w.Resource, s.Fence(w.Resource), s.findRecord(recordKey(w.Resource, w.RequestID)))
		d.Resource = w.Resource
	}
	d.Op, d.RequestID, d.ClockMs = KindAcquire, w.RequestID, s.clockMs
	if s.level >= Level6 {
		d.PromisedUntilMs = s.promisedUntil(recordKey(w.Resource, w.RequestID), new(lazyHash), &d)
	}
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
	if refusal := d.checkLockLimits(&Waiter{Resource: resource}); refusal != nil {
		return refusal
	}
	return d.refuse(LockHeld)
}
