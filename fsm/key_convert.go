package fsm

// Level2 keeps a TTL as a lock on the key. Level3 leaves that lock until the next put, which never comes from a
// program that only renews. So from Level4 on, a renewal turns the lock into a Lifetime.

// convertTTL releases the lock of f, but keeps its key, token, lease ID and deadline. The fence stays as after
// any release, because it may have to refuse the lapsed tokens of a prefix.
func (d *draft) convertTTL(f *Fence) {
	l := &Lifetime{
		Key: f.Resource, IssuedToken: f.lockToken(), LeaseID: f.Lock.LeaseID, TTLMs: f.Lock.TTLMs, DeadlineMs: f.Lock.DeadlineMs,
	}
	d.s.removeLeaseKey(d.s.acquireOf(f))
	event := d.release(f)
	event.Reason = "a key with a TTL needs no lock any more"
	d.addEffectEvent(event)

	next := *d.s.storedFence(l.Key)
	next.Tokens = nil // the grant has dropped all others, and this one must not be forgotten with the fence
	if next.Sequence != nil && next.Sequence.Token == l.Token {
		l.Sequence, next.Sequence = next.Sequence, nil
	}
	d.setFence(&next)
	d.setLifetime(l)
	d.serveQueues(l.Key)
}
