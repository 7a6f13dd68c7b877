package fsm_test

import (
	"cmp"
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

// isReplaceable reports whether the lock of resource is that of a value with a TTL from level 2.
func (m *model) isReplaceable(resource string) bool {
	f := m.fences[resource]
	if f == nil || f.Lock == nil {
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
	return cmp.Or(m.newValueRule(key, w, resource), m.oldValueRule(key, w, resource))
}

// oldValueRule refuses the key of a lease because of the value that it would replace.
func (m *model) oldValueRule(key *fsm.LeaseKey, w *fsm.Waiter, resource string) *fsm.Decision {
	if key == nil {
		return nil
	}
	name := keyUnder(key, resource)
	return cmp.Or(m.canaryRecordRule(name, false), m.reportRule(w.Principal, name), m.lastingRule(name))
}

// newValueRule refuses the key of a lease because of a schema or a limit.
func (m *model) newValueRule(key *fsm.LeaseKey, w *fsm.Waiter, resource string) *fsm.Decision {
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

// beginTerms gives w its slot and its key. It has just got the lock of f.
func (m *model) beginTerms(w *fsm.Waiter, f *fsm.Fence) {
	name := nameOf(w.Resource, w.RequestID)
	if choice := m.choices[name]; choice != nil {
		choice.Granted = f.Resource
	}
	key := m.leaseKeys[name]
	if key == nil {
		return
	}
	key.Key = keyUnder(key, f.Resource)
	if w.Order == 0 || m.header.Level < fsm.Level3 {
		m.publish(key, w, f)
	}
}

// publish writes the key of the lock of f.
func (m *model) publish(key *fsm.LeaseKey, w *fsm.Waiter, f *fsm.Fence) {
	m.leasedQuotaRule(key, w, key.Resource) // for m.bare
	c, put := leasedWrite(key, w, key.Resource)
	m.setValue(c, put, tokenOwner{token: f.Lock.Token, holder: w.Holder})
	*key = fsm.LeaseKey{Wait: key.Wait, Key: key.Key, Replace: key.Replace}
}

// confirm takes a sign of life from the holder of f. It writes a pending key, or else releases the lock.
func (m *model) confirm(f *fsm.Fence) *fsm.Decision {
	key, token := m.leaseKeys[nameOf(m.scopeOfLock(f), f.Lock.RequestID)], f.Tokens[len(f.Tokens)-1]
	w := &fsm.Waiter{Holder: token.Holder, Principal: token.Principal}
	switch {
	case key == nil || !key.Pending:
	case m.entries[key.Key] != nil && m.entries[key.Key].Now.Token == token.Token: // the holder was faster
		*key = fsm.LeaseKey{Wait: key.Wait, Key: key.Key}
	case m.numbersUsedUp() || m.valueRule(key, w, key.Resource) != nil:
		m.displace(f, "its key may not be written any more")
		m.serveQueues()
		d := m.notHolder(f.Resource)
		d.Token = token.Token
		return &d
	default:
		m.header.Revision++
		f.Lock.Revision = m.header.Revision
		m.publish(key, w, f)
	}
	return nil
}

// leasedWrite returns the write that a grant of resource to w makes.
func leasedWrite(key *fsm.LeaseKey, w *fsm.Waiter, resource string) (*fsm.Command, change) {
	return &fsm.Command{Request: fsm.Request{Author: w.Principal, Reason: key.Reason}},
		change{key: keyUnder(key, resource), leased: true, put: &fsm.Put{Value: key.Value, ContentType: key.ContentType}}
}

func (m *model) leasedQuotaRule(key *fsm.LeaseKey, w *fsm.Waiter, resource string) *fsm.Decision {
	clear(m.bare)
	clear(m.spare)
	c, put := leasedWrite(key, w, resource)
	return m.quotaRule(c, []change{put}, []tokenOwner{{holder: w.Holder}})
}

// endTerms deletes the key of the lock of f, and retires the token if there is one.
func (m *model) endTerms(f *fsm.Fence, expired bool) {
	name := nameOf(m.scopeOfLock(f), f.Lock.RequestID)
	key := m.leaseKeys[name]
	delete(m.leaseKeys, name)
	delete(m.choices, name)
	delete(m.absences, name)
	if key == nil {
		return
	}
	f.Tokens[slices.IndexFunc(f.Tokens, func(i fsm.IssuedToken) bool { return i.Token == f.Lock.Token })].Released = true
	if e := m.entries[key.Key]; e != nil && e.Now.Token == f.Lock.Token {
		m.deleteLeased(key.Key, f.Lock.Token, f.Lock.Holder, expired)
	}
}

// deleteLeased deletes a key whose time is over, if it exists.
func (m *model) deleteLeased(key string, token uint64, holder string, expired bool) {
	if e := m.entries[key]; e != nil && !e.Now.Deleted {
		c := &fsm.Command{Request: fsm.Request{Reason: "the lease has ended"}}
		m.setValue(c, change{key: key, leased: true, expired: expired}, tokenOwner{token: token, holder: holder})
		m.dropMostDeleted(1)
	}
}
