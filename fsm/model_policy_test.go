package fsm_test

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for retention, quotas, erasure and forgotten keys. It counts everything again each time.

const retainedMs = math.MaxInt64 // Entry.DeletedMs of a deleted key with retained values

// policiesOf returns the policies that cover key, the shortest prefix first.
func (m *model) policiesOf(key string) []*fsm.Policy {
	return slices.DeleteFunc(sorted(m.policies), func(p *fsm.Policy) bool { return !covers(p.Prefix, key) })
}

func (m *model) setPolicy(c *fsm.Command, op *fsm.SetPolicy) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		if m.numbersUsedUp() {
			return m.refuseLimit(fsm.MaxNumber)
		}
		p := m.policies[op.Prefix]
		if p == nil {
			p = &fsm.Policy{Prefix: op.Prefix, Forgotten: m.treeForgotten(op.Prefix)}
		}
		old := *p
		for field, to := range map[*int64]int64{&p.RetentionMs: op.RetentionMs, &p.MaxBytes: op.MaxBytes, &p.MaxKeys: op.MaxKeys} {
			if to != fsm.KeepSetting {
				*field = to
			}
		}
		if m.policies[op.Prefix] = p; p.RetentionMs+p.MaxBytes+p.MaxKeys == 0 {
			delete(m.policies, op.Prefix)
		}
		m.sweepPolicy(old, *p)
		m.header.Revision++
		return fsm.Decision{}
	})
}

func (m *model) erase(c *fsm.Command, op *fsm.Erase) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		e := m.entries[op.Key]
		switch {
		case m.numbersUsedUp():
			return m.refuseLimit(fsm.MaxNumber)
		case e == nil && m.forgotten(op.Key).Revision == 0 && len(m.header.Lost) == 0:
			return m.refuseCondition(c, fsm.KeyNotFound, 0, op.Key, 0)
		}
		m.header.Revision++
		m.erasedIndex = m.header.Index
		m.journal = m.journal.erase(op.Key, m.header.Revision)
		if e == nil {
			return fsm.Decision{Current: m.header.Revision}
		}
		m.dropRetained(op.Key, len(m.retained[op.Key]))
		e.Earlier = nil
		return fsm.Decision{Version: e.Now.Version, Current: e.Now.Revision}
	})
}

func (m *model) retention(key string) (ms int64) {
	for _, p := range m.policiesOf(key) {
		ms = max(ms, p.RetentionMs)
	}
	return ms
}

// retains reports whether the next write of key retains the values that it drops.
func (m *model) retains(key string) bool {
	return !m.hasNoPast(key) && !m.isClusters(key) && (m.retention(key) > 0 || len(m.retained[key]) > 0)
}

// trimEarlier drops the earlier values that e may not keep, or retains them.
func (m *model) trimEarlier(e *fsm.Entry, retains bool) {
	m.thin(e)
	keep := min(len(e.Earlier), int(m.header.Settings.History))
	if m.isClusters(e.Key) {
		keep = 0
	} else if e.Now.Deleted && retains {
		keep, e.DeletedMs = 0, retainedMs
	} else if m.bare[e.Key] && !e.Now.Deleted {
		keeps, forQuota := m.spare[e.Key]
		e.Now.HasSpare = forQuota && keep > 0 && !e.Now.Leased && m.header.Level >= fsm.Level3
		if keep = 0; keeps && e.Now.HasSpare {
			keep = 1
		}
	}
	for _, v := range slices.Backward(e.Earlier[keep:]) {
		var before *fsm.Value
		if all := m.retained[e.Key]; len(all) > 0 {
			before = all[len(all)-1].Value
		}
		if retains && !m.isNothingToTree(v, before) {
			m.retained[e.Key] = append(slices.Clip(m.retained[e.Key]), &fsm.RetainedValue{Key: e.Key, Value: v, SinceMs: m.header.ClockMs})
		}
	}
	e.Earlier = append([]*fsm.Value(nil), e.Earlier[:keep]...)
}

// dropRetained drops the n oldest retained values of key.
func (m *model) dropRetained(key string, n int) {
	all := m.retained[key]
	if m.retained[key] = all[n:]; n < len(all) {
		return
	}
	delete(m.retained, key)
	if e := m.entries[key]; e.DeletedMs == retainedMs {
		e.DeletedMs = all[n-1].SinceMs
	}
}

// expireRetained ends the retention that is most overdue, and reports whether there was one.
func (m *model) expireRetained() bool {
	key, firstMs := "", m.header.ClockMs+1
	for _, all := range sorted(m.retained) {
		if atMs := all[0].SinceMs + m.retention(all[0].Key); atMs < firstMs {
			key, firstMs = all[0].Key, atMs
		}
	}
	if key == "" || slices.ContainsFunc(m.sweeps, func(s fsm.Sweep) bool { return s.Task == fsm.TaskReschedule }) {
		return false
	}
	all, e := m.retained[key], m.entries[key]
	together := all[0].SinceMs == all[len(all)-1].SinceMs && int64(len(all)) <= m.header.Settings.History
	if e.DeletedMs != retainedMs || !together || all[0].SinceMs+dayMs <= m.header.ClockMs {
		m.dropRetained(key, 1)
		return true
	}
	m.dropRetained(key, len(all)) // the deleted key gets back what it would have without a retention
	for _, r := range slices.Backward(all) {
		e.Earlier = append(e.Earlier, r.Value)
	}
	m.dropMostDeleted(1)
	return true
}

// usage returns what the keys that start with prefix add to the size of the store.
func (m *model) usage(prefix string) fsm.Usage { return m.usageOf(prefix, anyName) }

func anyName(string) bool { return true }

// usageOf is usage for some of the keys.
func (m *model) usageOf(prefix string, counts func(key string) bool) (u fsm.Usage) {
	for key, e := range m.entries {
		if !strings.HasPrefix(key, prefix) || !counts(key) || e.Now.Deleted && e.DeletedMs != retainedMs {
			continue
		}
		bytes := e.Size()
		if e.Now.HasSpare {
			bytes = (&fsm.Entry{Key: key, Now: e.Now}).Size()
			u.SpareBytes += e.Size() - bytes
		}
		for _, r := range m.retained[key] {
			bytes += r.Size()
		}
		u.Bytes, u.HistoryBytes = u.Bytes+bytes, u.HistoryBytes+bytes
		if !e.Now.Deleted {
			u.Keys++
			u.HistoryBytes -= (&fsm.Entry{Key: key, Now: e.Now}).Size()
		}
	}
	return u
}

// trial calls look while the changes are made, and then takes them back.
func (m *model) trial(c *fsm.Command, changes []change, passes []tokenOwner, look func()) {
	entries, retained := m.entries, m.retained
	m.entries, m.retained = map[string]*fsm.Entry{}, maps.Clone(retained)
	for key, e := range entries {
		m.entries[key] = new(*e)
	}
	for i, one := range changes {
		m.storeValue(c, one, passes[i])
	}
	look()
	m.entries, m.retained = entries, retained
}

// bareUnder lets the puts under prefix give up their earlier values, and reports whether that is news.
func (m *model) bareUnder(prefix string, changes []change) (news bool) {
	for _, one := range changes {
		if one.put != nil && strings.HasPrefix(one.key, prefix) && !m.retains(one.key) && !m.bare[one.key] {
			m.bare[one.key], news = true, true
		}
	}
	return news
}

// quotaRule refuses changes that would grow beyond a quota, even if their keys lost their earlier values.
func (m *model) quotaRule(c *fsm.Command, changes []change, passes []tokenOwner) *fsm.Decision {
	for _, one := range changes {
		for _, p := range m.policiesOf(one.key) {
			if one.put == nil || p.MaxBytes+p.MaxKeys == 0 {
				continue
			}
			before, after := m.usage(p.Prefix), fsm.Usage{}
			m.trial(c, changes, passes, func() { after = m.usage(p.Prefix) })
			unseen := m.usageOf(p.Prefix, func(key string) bool { return m.awaitsSweep(fsm.TaskCountKeys, p.Prefix, key) })
			undo := m.isUndo(c, p.Prefix, changes)
			var d fsm.Decision
			switch {
			case p.MaxKeys > 0 && after.Keys > max(before.Keys, p.MaxKeys+unseen.Keys) && (!undo || before.Keys-unseen.Keys >= 4*p.MaxKeys):
				d, undo = m.refuseLimit(p.MaxKeys), false
			case p.MaxBytes > 0 && after.Bytes > max(before.Bytes, p.MaxBytes+unseen.Bytes):
				d = m.refuseLimit(p.MaxBytes)
			default:
				continue
			}
			if m.bareUnder(p.Prefix, changes) {
				maps.Copy(m.spare, m.bare)
				return m.quotaRule(c, changes, passes)
			}
			if undo && before.Bytes-unseen.Bytes < 4*p.MaxBytes {
				continue
			}
			d.Key = p.Prefix
			return &d
		}
	}
	m.spareRule(c, changes, passes)
	return nil
}

// lockBytes returns what counts towards the limit that a quota sets for locks.
func (m *model) lockBytes(p *fsm.Policy, counts func(resource string) bool) (n int64) {
	add := func(resource string, size int64) {
		if covers(p.Prefix, resource) && counts(resource) && p.MaxBytes+p.MaxKeys > 0 {
			n += size
		}
	}
	for _, f := range m.fences {
		add(f.Resource, f.Size())
	}
	for resource := range m.marks {
		add(resource, fsm.RequiredSize(resource))
	}
	for _, w := range m.waiters {
		add(w.Resource, w.Size())
	}
	for _, key := range m.leaseKeys {
		if key.Pending {
			add(key.Resource, key.Size())
		}
	}
	for _, l := range m.lifetimes {
		add(l.Key, l.Size())
	}
	return n
}

// lockQuotaRule refuses if a quota that covers resource is full of locks. With wanted resources, it only
// does so if one of them is new.
func (m *model) lockQuotaRule(resource string, wanted ...string) *fsm.Decision {
	for _, p := range m.policiesOf(resource) {
		limit := p.MaxBytes
		if limit == 0 {
			limit = p.MaxKeys * 2048
		}
		limit = max(limit, min(4<<20, m.header.Settings.MaxSize/16))
		isNew := func(one string) bool { return one != p.Prefix && m.fences[one] == nil && !m.marks[one] }
		seen := func(one string) bool { return !m.awaitsSweep(fsm.TaskCountLocks, p.Prefix, one) }
		if m.lockBytes(p, seen) >= limit && (wanted == nil || slices.ContainsFunc(wanted, isNew)) {
			d := m.refuseLimit(limit)
			d.Key = p.Prefix
			return &d
		}
	}
	return nil
}

// countedPolicies returns the policies as a state has them.
func (m *model) countedPolicies() (all []fsm.Policy) {
	for _, p := range sorted(m.policies) {
		counted := *p
		counted.Usage, counted.LockBytes = m.usage(p.Prefix), m.lockBytes(p, anyName)
		all = append(all, counted)
	}
	return all
}

func folderOf(key string) string { return key[:strings.LastIndex(key, "/")+1] }

// noteForgotten notes that the deleted key of e is forgotten. A tree only misses what was part of it.
func (m *model) noteForgotten(e *fsm.Entry) {
	if m.isClusters(e.Key) && e.Now.NoPast {
		noteInFolder(m.leasedGone, e.Key, momentOf(e.Now))
		m.noteTreeForgotten(e.Key, fsm.Moment{})
		return
	}
	if m.header.Level < fsm.Level3 || !e.Now.Leased {
		m.noteTreeForgotten(e.Key, momentOf(e.Now))
		return
	}
	noteInFolder(m.leasedGone, e.Key, momentOf(e.Now))
	m.noteTreeForgotten(e.Key, m.treeChanged(e))
}

// noteTreeForgotten notes in its folder and its policies that the past of key is gone up to a moment.
func (m *model) noteTreeForgotten(key string, upTo fsm.Moment) {
	if len(m.forgettings) == 0 {
		m.forgettings[""] = fsm.Forgetting{Deep: fsm.Moment{Revision: m.header.Compacted}}
	}
	noteInFolder(m.forgettings, key, upTo)
	for _, p := range m.policiesOf(key) {
		p.Forgotten = p.Forgotten.Later(upTo)
	}
}

func noteInFolder(all map[string]fsm.Forgetting, key string, upTo fsm.Moment) {
	if f := all[folderOf(key)]; upTo.Revision != 0 {
		f.Folder, f.Direct = folderOf(key), f.Direct.Later(upTo)
		all[f.Folder] = f
	}
}

// newestIn returns the newest moment that is noted for a folder with keys that start with prefix.
func newestIn(all map[string]fsm.Forgetting, prefix string) fsm.Moment {
	newest := all[""].Deep
	for _, f := range sorted(all) {
		if f.Folder == folderOf(prefix) || strings.HasPrefix(f.Folder, prefix) {
			newest = newest.Later(f.Direct)
		}
	}
	return newest
}

// forgotten returns up to when keys that start with prefix may be gone without a trace.
func (m *model) forgotten(prefix string) fsm.Moment {
	return m.treeForgotten(prefix).Later(newestIn(m.leasedGone, prefix))
}

// treeForgotten is forgotten for the keys that were part of the tree.
func (m *model) treeForgotten(prefix string) fsm.Moment {
	newest := newestIn(m.forgettings, prefix)
	if len(m.forgettings) == 0 {
		newest.Revision = m.header.Compacted
	}
	for _, p := range m.policiesOf(prefix) {
		if p.Forgotten.Revision < newest.Revision {
			newest = p.Forgotten
		}
	}
	return newest
}

// unchangedRule refuses a transaction if one of its trees may have changed.
func (m *model) unchangedRule(c *fsm.Command, op *fsm.Txn) *fsm.Decision {
	for _, u := range op.Unchanged {
		newest := m.forgotten(u.Prefix).Revision
		if u.IgnoreLeased {
			newest = m.treeForgotten(u.Prefix).Revision
		}
		if by := m.header.FloorSet; by != nil {
			newest = max(newest, by.Revision)
		}
		for key, e := range m.entries {
			if m.isClusters(key) && !strings.Contains(u.Prefix, "canary@records/") {
				continue
			}
			if covers(u.Prefix, key) && u.IgnoreLeased {
				newest = max(newest, m.treeChanged(e).Revision)
			} else if covers(u.Prefix, key) {
				newest = max(newest, e.Now.Revision)
			}
		}
		if newest > u.Since {
			return new(m.refuseCondition(c, fsm.RevisionMismatch, newest, u.Prefix, 0))
		}
	}
	return nil
}
