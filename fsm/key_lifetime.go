package fsm

import "iter"

// From Level3 on, a key with a TTL is an ordinary key that has a Lifetime. It has no lock and no fence:
//
//  1. The put (key_putwithttl.go) gives it a token and a lease ID. A renewal extends the lifetime.
//  2. A write with that token keeps the lifetime. Any other write or delete ends it.
//  3. Its deadline, a release or a revoke ends it, and deletes the key. The token is unknown from then on.
//  4. That waits while a lock covers the key, because nothing changes under a lock without its token.

// Lifetime says when a key expires. It never changes, it is replaced.
type Lifetime struct {
	Key string
	IssuedToken
	LeaseID    string // empty if it was released, and waits for the end of a lock
	TTLMs      int64
	DeadlineMs int64
	Sequence   *Sequence // see Fence.Sequence
}

// Size returns how much the lifetime adds to the size of the store.
func (l *Lifetime) Size() int64 {
	n := int64(len(l.Key)+MaxRequestIDBytes) + l.IssuedToken.size()
	if l.Sequence != nil {
		n += l.Sequence.size()
	}
	return n
}

func (l *Lifetime) deadline() deadline {
	return deadline{atMs: l.DeadlineMs, resource: l.Key, lifetime: true}
}

// lifetimeTable holds the lifetimes. A key that was deleted with its own token still has one.
type lifetimeTable struct {
	lifetimes     sortedMap[string, *Lifetime] // by key
	lifetimeBytes int64
}

func newLifetimeTable() lifetimeTable {
	return lifetimeTable{lifetimes: newSortedMap[string, *Lifetime]()}
}

func (t *lifetimeTable) copy() lifetimeTable {
	return lifetimeTable{t.lifetimes.Copy(), t.lifetimeBytes}
}

// Lifetime returns the lifetime of key, or nil.
func (t *lifetimeTable) Lifetime(key string) *Lifetime {
	l, _ := t.lifetimes.Get(key)
	return l
}

// Lifetimes yields all lifetimes in order of key.
func (t *lifetimeTable) Lifetimes() iter.Seq[*Lifetime] { return withPrefix(t.lifetimes, "", "") }

// lifetimeOf returns the lifetime of key if it has this lease ID, or nil.
func (t *lifetimeTable) lifetimeOf(key, leaseID string) *Lifetime {
	if l := t.Lifetime(key); l != nil && l.LeaseID == leaseID {
		return l
	}
	return nil
}

// putLifetime adds l, or replaces the lifetime of its key. It reports whether its token is new.
func (s *State) putLifetime(l *Lifetime) bool {
	old, replaced := s.lifetimes.Set(l.Key, l)
	growth := l.Size()
	if replaced {
		growth -= old.Size()
		s.deadlines.Delete(old.deadline())
	}
	s.deadlines.Set(l.deadline())
	if replaced && old.Token != l.Token {
		s.issuedFor.Delete(old.Token)
	}
	isNew := !replaced || old.Token != l.Token
	if isNew {
		s.issuedFor.Set(l.Token, l.Key)
	}
	s.lifetimeBytes += growth
	s.chargeLocks(l.Key, growth)
	return isNew
}

func (d *draft) setLifetime(l *Lifetime) {
	if d.s.putLifetime(l) {
		d.updateIdleFences(l.Key)
	}
}

func (d *draft) removeLifetime(l *Lifetime) {
	d.s.lifetimes.Delete(l.Key)
	d.s.deadlines.Delete(l.deadline())
	d.s.issuedFor.Delete(l.Token)
	d.s.lifetimeBytes -= l.Size()
	d.s.chargeLocks(l.Key, -l.Size())
	d.updateIdleFences(l.Key)
}

// lifetimeIsOver deletes a key whose time is over, or looks again later if a lock covers it.
func (d *draft) lifetimeIsOver(l *Lifetime) {
	if !d.awaitsUnlock(*l) {
		d.nextRevision()
		d.deleteWithLifetime(l, l.LeaseID != "")
	}
}

// endLifetime ends l before its time. The caller has taken the revision of that.
func (d *draft) endLifetime(l *Lifetime) {
	ended := *l
	ended.LeaseID, ended.Released = "", true
	if !d.awaitsUnlock(ended) {
		d.deleteWithLifetime(l, false)
	}
}

// awaitsUnlock reports whether a lock covers the key of l. Then it stores l with a deadline that is near.
func (d *draft) awaitsUnlock(l Lifetime) bool {
	if d.s.overlappingLock(l.Key) == nil {
		return false
	}
	l.DeadlineMs = d.s.clockMs + MinTTLMs
	d.setLifetime(&l)
	return true
}

func (d *draft) deleteWithLifetime(l *Lifetime, expired bool) {
	d.deleteLeased(l.Key, l.Token, l.Holder, expired)
	d.removeLifetime(l)
}

// renewLifetime is Renew for a key with a TTL. Every copy of a renewal counts as a new one.
func (b *Batch) renewLifetime(l *Lifetime, ttlMs int64) Decision {
	if refusal := b.checkLifetimeOwner(l); refusal != nil {
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	next := *l
	if ttlMs != 0 {
		next.TTLMs = ttlMs
	}
	next.DeadlineMs = max(l.DeadlineMs, b.s.clockMs+next.TTLMs)
	b.setLifetime(&next)
	return next.decision(Renewed, b.nextRevision(), b.s.clockMs)
}

// releaseLifetime is Release for a key with a TTL. Like a delete, it leaves no event.
func (b *Batch) releaseLifetime(l *Lifetime) Decision {
	if refusal := b.checkLifetimeOwner(l); refusal != nil {
		return *refusal
	}
	d := Decision{Outcome: OutcomeApplied, Code: Released, Revision: b.nextRevision(), Token: l.Token, Holder: l.Holder}
	b.endLifetime(l)
	b.recordLockDecision(d)
	return d
}

// revokeLifetime is Revoke for a key whose newest token is that of its TTL.
func (b *Batch) revokeLifetime(l *Lifetime, op *Revoke) Decision {
	if op.HasToken && op.Token != l.Token {
		refusal := b.refuse(LockChanged)
		refusal.Token, refusal.Issued = op.Token, l.Token
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	d := Decision{
		Op: KindRevoke, Outcome: OutcomeApplied, Code: Revoked, Resource: l.Key, Revision: b.nextRevision(),
		Token: l.Token, Issued: l.Token, Holder: l.Holder,
	}
	b.endLifetime(l)
	b.recordLockDecision(d)
	b.addRequestEvent(d)
	return d
}

// checkLifetimeOwner is checkLeaseOwner for a key with a TTL.
func (b *Batch) checkLifetimeOwner(l *Lifetime) *Decision {
	code := b.checkTokenOwner(l.IssuedToken, l.Key)
	if code == "" {
		return nil
	}
	refusal := b.refuse(code)
	refusal.Token = l.Token
	return refusal
}

// decision returns the answer to a request that has set or extended l.
func (l *Lifetime) decision(code Code, revision uint64, clockMs int64) Decision {
	return Decision{
		Outcome: OutcomeApplied, Code: code, Resource: l.Key, Revision: revision,
		Token: l.Token, MaxToken: l.Token, Issued: l.Token, Holder: l.Holder, LeaseID: l.LeaseID,
		TTLMs: l.TTLMs, DeadlineMs: l.DeadlineMs, RemainingMs: remaining(l.DeadlineMs, clockMs),
	}
}
