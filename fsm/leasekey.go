package fsm

import (
	"iter"
	"strings"
)

// An acquire may carry a key that lives as long as its lease:
//
//  1. The grant writes the key with the new token, at the revision of the grant.
//  2. Until the lease ends, only that token can write the key, because the lock covers it.
//  3. The end of the lease deletes the key, at the revision of that end.
//  4. The token is retired then, also if the lease has lapsed. So it can't bring the key back.

// LeaseKey is the key of an acquire that waits for its lock or holds it. It never changes, it is
// replaced.
type LeaseKey struct {
	Wait
	Key     string // for a slot that is not chosen yet, the key in slot 0
	Replace bool   // see Acquire.Replace

	// What the grant will write. It is zero from then on.
	Pending     bool
	Value       []byte
	ContentType string
	Schema      uint64 // see Put.Schema
	Reason      string
}

// Size returns how much the key adds to the size of the store. Until the grant, that includes the
// entry that it will write, so a grant never makes the store larger.
func (k *LeaseKey) Size() int64 {
	n := 160 + len(k.Resource) + len(k.RequestID) + len(k.Key)
	if k.Pending {
		n += 512 + MaxHolderBytes + len(k.Key) + len(k.Value) + len(k.ContentType) + len(k.Reason)
	}
	return int64(n)
}

// leaseKey returns the key that the acquire carries, or nil.
func (op *Acquire) leaseKey(b *Batch) *LeaseKey {
	p := op.Put
	if p == nil {
		return nil
	}
	return &LeaseKey{
		Wait: Wait{op.Resource, b.id}, Key: p.Key, Replace: op.Replace,
		Pending: true, Value: p.Value, ContentType: p.ContentType, Schema: p.Schema, Reason: b.cmd.Request.Reason,
	}
}

// putUnder returns the write that a grant of resource makes. That is k.Resource, or one of its slots.
func (k *LeaseKey) putUnder(resource string) *Put {
	put := &Put{Key: k.Key, Value: k.Value, ContentType: k.ContentType, Schema: k.Schema}
	if resource != k.Resource {
		put.Key = resource + strings.TrimPrefix(k.Key, SlotResource(k.Resource, 0))
	}
	return put
}

// validateKey checks the key of an acquire.
func (op *Acquire) validateKey() error {
	p := op.Put
	if op.Replace && (p == nil || p.Key != op.Resource || op.WaitMs != 0 || op.IfToken != 0) {
		return invalid("replace", "needs the resource as its key, and takes neither waitMs nor ifToken")
	}
	if p == nil {
		return nil
	}
	if err := validateWrite(p); err != nil {
		return err
	}
	lock := op.Resource
	if op.Slots > 0 {
		lock = SlotResource(op.Resource, 0)
	}
	switch {
	case !Covers(lock, p.Key):
		return invalid("key", "is not covered by the lock %q", lock)
	case op.Slots > 0 && len(p.Key)+len(SlotResource("", op.Slots-1))-len(SlotResource("", 0)) > MaxKeyBytes:
		return invalid("key", "is longer than %d bytes in the last slot", MaxKeyBytes)
	case strings.HasPrefix(p.Key, SchemaPrefix):
		return invalid("key", "is a schema, which cannot end with a lease")
	case p.Token != 0:
		return invalid("token", "cannot come with a key that takes a new lease")
	case p.If != Condition{} && (op.WaitMs != 0 || op.Slots != 0):
		return invalid("condition", "takes neither waitMs nor slots")
	case op.Mode == ModeWrite:
		return invalid("fence", "must be issue, because the grant writes the key")
	}
	return nil
}

// checkLeaseKey refuses a grant of resource to w if it may not write k, which may be nil.
func (d *draft) checkLeaseKey(k *LeaseKey, w *Waiter, resource string) *Decision {
	if k == nil {
		return nil
	}
	put := k.putUnder(resource)
	if refusal := d.checkSchema(put); refusal != nil {
		return refusal
	}
	if d.s.TreesOf(put.Key) != nil { // the end of the lease could not be refused
		refusal := d.refuse(SchemaChanged)
		refusal.Key = put.Key
		return refusal
	}
	if refusal := d.checkValueSize(put); refusal != nil {
		return refusal
	}
	return d.checkLeasedQuota(put, w, k.Reason)
}

// RefusesValue returns why the store would not write the key of op any more, or nil. An acquire that
// waits leaves its queue for that reason when its turn comes. r is its request.
func (s *State) RefusesValue(r Request, op *Acquire) *Decision {
	b := &Batch{draft: draft{s: s}, cmd: &Command{Request: r, Op: op}} // the checks only read s
	return b.checkLeaseKey(op.leaseKey(b), &Waiter{Holder: op.Holder, Principal: r.Author}, op.Resource)
}

// replaces reports whether the acquire takes the place of the lease on its resource.
func (op *Acquire) replaces(s *State) bool {
	f := s.storedFence(op.Resource)
	if !op.Replace || f == nil || f.Lock == nil || s.firstWaiterFor(op.Resource) != nil {
		return false
	}
	k := s.LeaseKeyOf(f)
	return k != nil && k.Replace
}

// replayEndedValue answers the resend of a value with a TTL that has expired or was replaced since. Its
// caller asked for a write, which took effect. There is no lease left, and so no lease ID.
func (op *Acquire) replayEndedValue(s *State, r *Record) Decision {
	d := r.replay()
	d.TTLMs = op.TTLMs
	if f := s.storedFence(op.Resource); f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	return d
}

// writeLeaseKey writes the key of w, if it has one. w has just got the lock of f.
func (d *draft) writeLeaseKey(w *Waiter, f *Fence) {
	k := d.s.removeLeaseKey(w.wait())
	if k == nil {
		return
	}
	key := k.putUnder(f.Resource).Key
	d.s.setLeaseKey(&LeaseKey{Wait: k.Wait, Key: key, Replace: k.Replace})
	d.setLeasedValue(key, k.Value, f.Lock, Attributes{ContentType: k.ContentType, Author: w.Principal, Reason: k.Reason})
}

// leaseEnded is the reason of a deletion by the end of a lease.
const leaseEnded = "the lease has ended"

// deleteLeaseKey deletes the key of the acquire that holds lock. It reports whether the acquire had one.
func (d *draft) deleteLeaseKey(acquire Wait, lock *Lock) bool {
	k := d.s.removeLeaseKey(acquire)
	if k == nil {
		return false
	}
	if _, exists := d.s.entries.Get(k.Key); exists { // the holder may have deleted it
		d.setLeasedValue(k.Key, nil, lock, Attributes{Deleted: true, Reason: leaseEnded})
		d.s.limitDeleted(d.s.settings.deletedShare(), 1)
	}
	return true
}

// setLeasedValue writes or deletes key at the newest revision. The value has no request ID, because
// that of the acquire is secret.
func (d *draft) setLeasedValue(key string, data []byte, lock *Lock, a Attributes) {
	a.Holder, a.Leased, a.Origin = lock.Holder, true, d.s.originOf(nil)
	v := Value{Attributes: d.attributes.Share(a), Data: data, Version: 1, Revision: d.s.revision, Token: lock.Token, WallMs: d.wallMs}
	old := d.s.Entry(key)
	if old != nil {
		v.Version = old.Now.Version + 1
	}
	next := old.successor(key, v, d.s.settings.History)
	if v.Deleted {
		next.DeletedMs = d.s.clockMs
	} else if d.s.policies.Len() > 0 {
		d.fitQuotas([]*Entry{next}) // the check before the grant has shown that it can fit
	}
	d.setEntry(next)
}

// LeaseKeyOf returns the key that ends with the lock of f, or nil.
func (s *State) LeaseKeyOf(f *Fence) *LeaseKey {
	if f.Lock == nil {
		return nil
	}
	return s.leaseKeys.get(s.acquireOf(f))
}

// LeaseOfKey returns the fence with whose lock key ends, or nil.
func (s *State) LeaseOfKey(key string) *Fence {
	if s.leaseKeys.isEmpty() {
		return nil
	}
	if f := s.overlappingLock(key); f != nil {
		if k := s.LeaseKeyOf(f); k != nil && k.Key == key {
			return f
		}
	}
	return nil
}

// LeaseKeys yields the keys of all acquires, in order of resource and request ID.
func (s *State) LeaseKeys() iter.Seq[*LeaseKey] { return s.leaseKeys.all() }
