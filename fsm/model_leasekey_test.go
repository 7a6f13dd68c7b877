package fsm_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for the keys of leases, and for slots. Both are in maps by nameOf their acquire.

func nameOf(resource, id string) string { return resource + "\x00" + id }

// terms returns the key and the choice of a slot that an acquire carries. Each may be nil.
func terms(c *fsm.Command, op *fsm.Acquire) (key *fsm.LeaseKey, choice *fsm.SlotChoice) {
	acquire := fsm.Wait{Resource: op.Resource, RequestID: c.Request.ID}
	if p := op.Put; p != nil {
		key = &fsm.LeaseKey{
			Wait: acquire, Key: p.Key, Replace: op.Replace,
			Pending: true, Value: p.Value, ContentType: p.ContentType, Schema: p.Schema, Reason: c.Request.Reason,
		}
	}
	if op.Slots > 0 {
		choice = &fsm.SlotChoice{Wait: acquire, Slots: op.Slots}
	}
	return key, choice
}

func (m *model) keepTerms(key *fsm.LeaseKey, choice *fsm.SlotChoice) {
	if key != nil {
		m.leaseKeys[nameOf(key.Resource, key.RequestID)] = key
	}
	if choice != nil {
		m.choices[nameOf(choice.Resource, choice.RequestID)] = choice
	}
}

// scopeOfLock returns what the holder of f has asked for: its resource, or the prefix of its slot.
func (m *model) scopeOfLock(f *fsm.Fence) string {
	for _, c := range m.choices {
		if c.Granted == f.Resource {
			return c.Resource
		}
	}
	return f.Resource
}

// lockOf returns the fence whose lock the acquire with this request ID holds, or nil.
func (m *model) lockOf(scope, id string) *fsm.Fence {
	for _, f := range m.fences {
		if f.Lock != nil && f.Lock.RequestID == id && m.scopeOfLock(f) == scope {
			return f
		}
	}
	return nil
}

// wantedBy returns the resources of which an acquire wants one. choice may be nil.
func wantedBy(resource string, choice *fsm.SlotChoice) (wanted []string) {
	if choice == nil {
		return []string{resource}
	}
	for slot := range choice.Slots {
		wanted = append(wanted, fmt.Sprintf("%s%d/", resource, slot))
	}
	return wanted
}

// freeFor returns the resource that a waiter with this place in the order can have, or "".
func (m *model) freeFor(resource string, choice *fsm.SlotChoice, order uint64) string {
	for _, one := range wantedBy(resource, choice) {
		if m.heldBy(one) == nil && !m.isOvertaking(&fsm.Waiter{Resource: one, Order: order}) {
			return one
		}
	}
	return ""
}

// isReplaceable reports whether the lock of resource is that of a value with a TTL, and nobody waits.
func (m *model) isReplaceable(resource string) bool {
	f := m.fences[resource]
	if f == nil || f.Lock == nil || m.isOvertaking(&fsm.Waiter{Resource: resource, Order: fsm.MaxNumber}) {
		return false
	}
	key := m.leaseKeys[nameOf(resource, f.Lock.RequestID)]
	return key != nil && key.Replace
}

// keyUnder returns the name that key has if resource is granted.
func keyUnder(key *fsm.LeaseKey, resource string) string {
	if resource == key.Resource {
		return key.Key
	}
	return strings.Replace(key.Key, key.Resource+"0/", resource, 1)
}

// valueRule refuses a value that the store would not write. key may be nil.
func (m *model) valueRule(key *fsm.LeaseKey, w *fsm.Waiter, resource string) *fsm.Decision {
	var d fsm.Decision
	switch {
	case key == nil:
		return nil
	case key.Schema != m.schema(keyUnder(key, resource)):
		d = m.refuse(fsm.SchemaChanged)
	case int64(len(key.Value)) > m.header.Settings.MaxValue:
		d = m.refuseLimit(m.header.Settings.MaxValue)
	default:
		return m.leasedQuotaRule(key, w, resource)
	}
	d.Key = keyUnder(key, resource)
	return &d
}

// beginTerms gives w its slot and writes its key. It has just got the lock of f.
func (m *model) beginTerms(w *fsm.Waiter, f *fsm.Fence) {
	name := nameOf(w.Resource, w.RequestID)
	if choice := m.choices[name]; choice != nil {
		choice.Granted = f.Resource
	}
	key := m.leaseKeys[name]
	if key == nil {
		return
	}
	written := keyUnder(key, f.Resource)
	m.leaseKeys[name] = &fsm.LeaseKey{Wait: key.Wait, Key: written, Replace: key.Replace}
	m.leasedQuotaRule(key, w, f.Resource) // for m.bare
	c, put := leasedWrite(key, w, f.Resource)
	m.setValue(c, put, tokenOwner{token: f.Lock.Token, holder: w.Holder})
}

// leasedWrite returns the write that a grant of resource to w makes.
func leasedWrite(key *fsm.LeaseKey, w *fsm.Waiter, resource string) (*fsm.Command, change) {
	return &fsm.Command{Request: fsm.Request{Author: w.Principal, Reason: key.Reason}},
		change{key: keyUnder(key, resource), put: &fsm.Put{Value: key.Value, ContentType: key.ContentType}}
}

func (m *model) leasedQuotaRule(key *fsm.LeaseKey, w *fsm.Waiter, resource string) *fsm.Decision {
	clear(m.bare)
	c, put := leasedWrite(key, w, resource)
	return m.quotaRule(c, []change{put}, []tokenOwner{{holder: w.Holder}})
}

// endTerms deletes the key of the lock of f, and retires the token if there is one.
func (m *model) endTerms(f *fsm.Fence) {
	name := nameOf(m.scopeOfLock(f), f.Lock.RequestID)
	key := m.leaseKeys[name]
	defer delete(m.leaseKeys, name) // the deletion of the key still belongs to the lease
	delete(m.choices, name)
	delete(m.absences, name)
	if key == nil {
		return
	}
	f.Tokens[slices.IndexFunc(f.Tokens, func(i fsm.IssuedToken) bool { return i.Token == f.Lock.Token })].Released = true
	if e := m.entries[key.Key]; e != nil && !e.Now.Deleted {
		m.setValue(&fsm.Command{Request: fsm.Request{Reason: "the lease has ended"}},
			change{key: key.Key}, tokenOwner{token: f.Lock.Token, holder: f.Lock.Holder})
		m.dropMostDeleted(1)
	}
}
