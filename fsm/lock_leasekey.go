package fsm

import (
	"cmp"
	"iter"
	"strings"
)

// An acquire may carry a key that lives as long as its lease:
//
//  1. The grant writes the key with the new token, at the revision of the grant. From Level3 on, the key
//     of a waiter stays pending until its caller shows that it is alive, see confirmGrant.
//  2. Until the lease ends, only that token can write the key, because the lock covers it.
//  3. The end of the lease deletes the key, at the revision of that end.
//  4. The token is retired then, also if the lease has lapsed. So it can't bring the key back.

// LeaseKey is the key of an acquire that waits for its lock or holds it. It never changes, it is
// replaced.
type LeaseKey struct {
	Wait
	Key     string // for a slot that is not chosen yet, the key in slot 0
	Replace bool   // see Acquire.Replace

	// What will be written. It is zero from then on.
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
	case p.ValueKind != "":
		return invalid("kind", "is not for a key that expires")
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
	return cmp.Or(d.checkLeaseValue(k, w, resource), d.checkReplacedValue(k, w, resource))
}

// checkReplacedValue is the part of checkLeaseKey that is about the value that the key has now.
func (d *draft) checkReplacedValue(k *LeaseKey, w *Waiter, resource string) *Decision {
	if k == nil {
		return nil
	}
	key := k.putUnder(resource).Key
	return cmp.Or(d.checkRecordPut(key), d.checkReportOwner(w.Principal, key), d.checkMayExpire(key))
}

// checkLeaseValue is the part of checkLeaseKey that is about the new value.
func (d *draft) checkLeaseValue(k *LeaseKey, w *Waiter, resource string) *Decision {
	if k == nil {
		return nil
	}
	put := k.putUnder(resource)
	if refusal := d.checkLeasedSchema(put); refusal != nil {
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

// replaces reports whether the acquire takes the place of the lease on its resource, at Level2.
func (op *Acquire) replaces(s *State) bool {
	return op.Replace && s.isReplaceable(s.storedFence(op.Resource), op.Resource) && s.firstWaiterFor(op.Resource) == nil
}

// grantLeaseKey writes k, or keeps it pending if its acquire has waited. That has just got the lock of f.
func (d *draft) grantLeaseKey(k *LeaseKey, f *Fence, waited bool) {
	granted := *k
	granted.Key = k.putUnder(f.Resource).Key
	if waited && d.s.level >= Level3 {
		d.s.setLeaseKey(&granted)
	} else {
		d.writeLeaseKey(&granted, f)
	}
}

// confirmGrant writes the pending key of the lock of f, if it has one. Its holder has renewed the lease or sent
// the acquire again, so it was alive after the grant. If the key may not be written any more, the lock ends.
func (d *draft) confirmGrant(f *Fence) *Decision {
	k := d.s.LeaseKeyOf(f)
	if k == nil || !k.Pending {
		return nil
	}
	if e := d.s.Entry(k.Key); e != nil && e.Now.Token == f.Lock.Token { // the holder has written it already
		d.s.setLeaseKey(&LeaseKey{Wait: k.Wait, Key: k.Key})
		return nil
	}
	holder := &Waiter{Holder: f.Lock.Holder, Principal: f.lockToken().Principal}
	if d.checkNumbersLeft() != nil || d.checkLeaseKey(k, holder, k.Resource) != nil {
		event := d.release(f)
		event.Reason = "its key may not be written any more"
		d.addEffectEvent(event)
		d.serveQueues(f.Resource)
		refusal := d.refuseNotHolder(d.s.Fence(f.Resource))
		refusal.Token = f.Lock.Token
		return refusal
	}
	next, lock := *f, *f.Lock
	next.Lock, lock.Revision = &lock, d.nextRevision() // callers take it for the revision of the key
	d.setFence(&next)
	d.writeLeaseKey(k, &next)
	return nil
}

// writeLeaseKey writes k at the newest revision, with the token of the lock of f.
func (d *draft) writeLeaseKey(k *LeaseKey, f *Fence) {
	d.s.setLeaseKey(&LeaseKey{Wait: k.Wait, Key: k.Key, Replace: k.Replace})
	a := Attributes{ContentType: k.ContentType, Holder: f.Lock.Holder, Reason: k.Reason}
	a.Author, a.Person = d.s.AuthorOf(f.lockToken().Principal, Need{RightWrite, k.Key})
	e := d.leasedEntry(k.Key, Value{Data: k.Value, Revision: d.s.revision, Token: f.Lock.Token}, a)
	if d.s.policies.Len() > 0 {
		d.fitQuotas([]*Entry{e}) // checkLeaseKey has shown that it can fit
	}
	d.setEntry(e)
}

// deleteLeaseKey deletes the key of the acquire that holds lock. It reports whether the acquire had one.
func (d *draft) deleteLeaseKey(acquire Wait, lock *Lock, expired bool) bool {
	k := d.s.removeLeaseKey(acquire)
	if k == nil {
		return false
	}
	if e := d.s.Entry(k.Key); e != nil && e.Now.Token == lock.Token { // otherwise it is still pending
		d.deleteLeased(k.Key, lock.Token, lock.Holder, expired)
	}
	return true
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
