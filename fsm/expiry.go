package fsm

import "math"

// endDue ends the leases, lifetimes, waits, absences and uploads whose time is over, in the order of their deadlines.
// op is the operation that will run next.
func (d *draft) endDue(op Op) {
	if end := d.s.uploadDeadline(); end != 0 && end <= d.s.clockMs {
		d.s.staged = nil
	}
	for range d.s.mostEnded(op) {
		due, ok := firstDeadline(d.s)
		if !ok || due.atMs > d.s.clockMs {
			return
		}
		switch {
		case due.lifetime:
			d.lifetimeIsOver(d.s.Lifetime(due.resource))
		case due.request == "":
			d.leaseIsOver(due.resource)
		case due.absence:
			d.absenceIsOver(Wait{due.resource, due.request})
		default:
			d.waitIsOver(d.s.Waiter(due.resource, due.request))
		}
	}
}

// mostEnded returns how many leases, waits and absences one log entry may end. The others last a
// little longer, which is safe, and the leader sends ticks until none is left.
func (s *State) mostEnded(op Op) int {
	if s.level < Level2 {
		return math.MaxInt
	}
	switch op.(type) {
	case *Tick:
		return maxEndedByTick
	case *AdvanceTokens: // a waiter would get one of the old numbers
		return 0
	}
	return maxEnded
}

// remaining returns the time until a deadline, which may have passed, see mostEnded.
func remaining(deadlineMs, clockMs int64) int64 { return max(0, deadlineMs-clockMs) }

// firstDeadline returns the lease, wait or absence that ends first, and whether there is one.
func firstDeadline(s *State) (deadline, bool) {
	end, locked := s.leases.first()
	if wait, waits := s.deadlines.Min(); waits && (!locked || deadlineBefore(wait, end)) {
		return wait, true
	}
	return end, locked
}

// mostDropped returns how much may be cleaned up before op runs. From Level3 on, ticks do more as TaskCleanUp.
func (s *State) mostDropped(op Op) int {
	if _, tick := op.(*Tick); tick && s.level < Level3 {
		return maxDroppedByTick
	}
	return maxDropped
}

// cleanUpRest does a stride of TaskCleanUp. That goes by time and not by name, so it stays at its beginning
// as long as anything is overdue.
func (d *draft) cleanUpRest(rest stretch) string {
	d.cleanUp(d.s.stride(TaskCleanUp))
	if atMs, found := d.s.NextCleanup(); found && atMs <= d.s.clockMs {
		return rest.from
	}
	return rest.to
}

// cleanUp forgets request records, fences, retained values and deleted keys whose time is over, at most limit
// of each.
func (d *draft) cleanUp(limit int) {
	d.s.dropRecords(limit)
	for range limit {
		next, ok := d.s.idle.Min()
		if !ok || next.atMs > d.s.clockMs {
			break
		}
		f := d.s.removeFence(next.resource)
		d.s.chargeLocks(f.Resource, -f.Size())
		d.updateIdleFences(next.resource) // the fence of a prefix may have been kept only for this one
	}
	for range limit {
		next, ok := d.s.nextExpiry()
		if !ok || next.atMs > d.s.clockMs {
			break
		}
		d.s.expireRetained(next.resource)
	}
	for range limit {
		next, ok := d.s.deletions.Min()
		if !ok || next.atMs+DeletedKeptMs > d.s.clockMs {
			break
		}
		d.s.forgetDeleted()
	}
}

// NextCleanup returns the time on the cluster clock from which a command will find something to
// clean up, and whether there is anything.
func (s *State) NextCleanup() (int64, bool) {
	var next int64
	found := false
	earliest := func(atMs int64) {
		if !found || atMs < next {
			next, found = atMs, true
		}
	}
	if d, ok := s.idle.Min(); ok {
		earliest(d.atMs)
	}
	if d, ok := s.nextExpiry(); ok {
		earliest(d.atMs)
	}
	if d, ok := s.deletions.Min(); ok {
		earliest(d.atMs + DeletedKeptMs)
	}
	for _, l := range [...]*recordList{&s.lasting, &s.brief} {
		if atMs, ok := l.oldestMs(); ok {
			earliest(atMs + s.settings.RequestRetentionMs)
		}
	}
	if hash := s.hashes.Oldest(); hash != nil {
		earliest(hash.AtMs)
	}
	return next, found
}
