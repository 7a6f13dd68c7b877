package fsm

// Locks leave fences that outlast them, so a quota limits those too. They count apart from the keys,
// because a prefix that is full of keys needs locks to delete them. Waiters count as well. Each is larger
// than the fence that it will get, so its grant needs no check.

const (
	lockBytesPerKey = 2 << 10 // enough for a held lock on each key, unless the names are very long
	minLockBytes    = 4 << 20 // about 7,000 fences
)

// MaxLockBytes returns the limit of p.LockBytes, or 0 if p has no quota.
func (s *State) MaxLockBytes(p Policy) int64 {
	if !p.hasQuota() {
		return 0
	}
	limit := p.MaxBytes
	if limit == 0 {
		limit = min(p.MaxKeys, MaxNumber/lockBytesPerKey) * lockBytesPerKey
	}
	return max(limit, min(minLockBytes, s.settings.MaxSize/16))
}

// lockBytesIn returns what the resources in r add to Policy.LockBytes.
func (s *State) lockBytesIn(r stretch) (n int64) {
	for _, f := range within(s.fences, r) {
		n += f.Size()
	}
	for resource := range within(s.required, r) {
		n += RequiredSize(resource)
	}
	for _, w := range within(s.waiters, r) {
		n += w.Size()
	}
	for _, k := range within(s.leaseKeys.parts, r) {
		n += k.pendingSize()
	}
	for _, l := range within(s.lifetimes, r) {
		n += l.Size()
	}
	return n
}

// countLocks is countKeys for TaskCountLocks. A stride doesn't end within a queue.
func (s *State) countLocks(prefix string, rest stretch) string {
	most := s.stride(TaskCountLocks)
	r := shorten(shorten(shorten(rest, s.fences, most), s.queueLengths.counts, most), s.lifetimes, most)
	p, _ := s.policies.Get(prefix)
	p.LockBytes += s.lockBytesIn(r)
	s.policies.Set(prefix, p)
	return r.to
}

// chargeLocks adds to the LockBytes of all quotas that cover resource, unless they have yet to count it.
func (s *State) chargeLocks(resource string, bytes int64) {
	if bytes == 0 {
		return
	}
	s.chargeRollouts(resource, bytes)
	for p := range s.policiesOf(resource) {
		if p.hasQuota() && !s.unswept(TaskCountLocks, p.Prefix).contains(resource) {
			p.LockBytes += bytes
			s.policies.Set(p.Prefix, p)
		}
	}
}

// pendingSize returns what k, which may be nil, adds to LockBytes. Once it is written, it counts as a key.
func (k *LeaseKey) pendingSize() int64 {
	if k == nil || !k.Pending {
		return 0
	}
	return k.Size()
}

// setLeaseKey adds k, or replaces the key of the same acquire. It ignores nil.
func (s *State) setLeaseKey(k *LeaseKey) {
	if k != nil {
		s.chargeLocks(k.Resource, k.pendingSize()-s.leaseKeys.get(k.Wait).pendingSize())
		s.putLeaseKey(k)
	}
}

// putLeaseKey is setLeaseKey without the quotas.
func (s *State) putLeaseKey(k *LeaseKey) {
	if k.Replace && s.leaseKeys.get(k.Wait) == nil {
		s.ttlLocks++
	}
	s.leaseKeys.set(k)
}

// removeLeaseKey removes the key of an acquire and returns it, or nil if there is none.
func (s *State) removeLeaseKey(w Wait) *LeaseKey {
	k := s.leaseKeys.remove(w)
	if k != nil && k.Replace {
		s.ttlLocks--
	}
	s.chargeLocks(w.Resource, -k.pendingSize())
	return k
}

// checkLockQuota refuses a new mark, enforcement point, lifetime or waiting value if a quota that covers
// resource is full of locks.
func (d *draft) checkLockQuota(resource string) *Decision {
	for p := range d.s.policiesOf(resource) {
		if d.s.isFullOfLocks(p) {
			return d.refuseLockQuota(p)
		}
	}
	return d.checkRolloutQuota(resource)
}

// checkAcquireQuota is checkLockQuota for an acquire that may leave a new fence. It asks for resource, or
// waits for one of so many slots of it.
func (d *draft) checkAcquireQuota(resource string, slots int64) *Decision {
	for p := range d.s.policiesOf(resource) {
		if !d.s.isFullOfLocks(p) {
			continue
		}
		if slots == 0 && !d.s.staysLockable(p, resource) {
			return d.refuseLockQuota(p)
		}
		for slot := range slots {
			if !d.s.staysLockable(p, SlotResource(resource, slot)) {
				return d.refuseLockQuota(p)
			}
		}
	}
	if slots > 0 {
		resource = SlotResource(resource, 0)
	} else if d.s.storedFence(resource) != nil {
		return nil
	}
	return d.checkRolloutQuota(resource)
}

func (s *State) isFullOfLocks(p Policy) bool { return p.hasQuota() && p.LockBytes >= s.MaxLockBytes(p) }

// staysLockable reports whether resource may be locked although p is full of locks. That goes for the
// whole tree, and for whatever makes a key need a token, so each key can still be deleted.
func (s *State) staysLockable(p Policy, resource string) bool {
	return resource == p.Prefix || s.storedFence(resource) != nil || s.IsRequired(resource)
}

func (d *draft) refuseLockQuota(p Policy) *Decision {
	refusal := d.refuseLimit(LimitQuotaLockBytes, d.s.MaxLockBytes(p))
	refusal.Key = p.Prefix
	return refusal
}
