package fsm

import "slices"

// The names of the quotas in Decision.Limit. Decision.Key is the prefix of their policy.
const (
	LimitQuotaBytes     = "quota_bytes"
	LimitQuotaKeys      = "quota_keys"
	LimitQuotaLockBytes = "quota_lock_bytes"
)

// Usage is what the keys under a prefix add to the size of the store. Deleted keys only count while they
// are retained, so that a delete frees space at once.
type Usage struct {
	Keys         int64 // that exist
	Bytes        int64
	HistoryBytes int64 // the part of Bytes that is not for current values
}

func (u Usage) plus(more Usage) Usage {
	return Usage{u.Keys + more.Keys, u.Bytes + more.Bytes, u.HistoryBytes + more.HistoryBytes}
}

func (u Usage) minus(less Usage) Usage {
	return u.plus(Usage{-less.Keys, -less.Bytes, -less.HistoryBytes})
}

func historyUsage(bytes int64) Usage { return Usage{Bytes: bytes, HistoryBytes: bytes} }

// usage returns what e uses without its retained values. e may be nil.
func (e *Entry) usage() Usage {
	switch {
	case e == nil:
	case !e.Now.Deleted:
		return Usage{1, e.Size(), e.earlierSize()}
	case e.IsRetained():
		return historyUsage(e.Size())
	}
	return Usage{}
}

// usageIn counts what the keys in r use.
func (t *keyTable) usageIn(r stretch) (u Usage) {
	for _, e := range within(t.entries, r) {
		u = u.plus(e.usage())
	}
	for _, e := range within(t.deleted, r) {
		u = u.plus(e.usage())
	}
	for _, values := range within(t.retained, r) {
		u = u.plus(historyUsage(values.bytes))
	}
	return u
}

// countKeys does a stride of TaskCountKeys, and returns where it has stopped. Until the end, the policy's
// usage is too low. So its quota may let a write pass, but never refuses one that fits.
func (s *State) countKeys(prefix string, rest stretch) string {
	most := s.stride(TaskCountKeys)
	r := shorten(shorten(rest, s.entries, most), s.deleted, most)
	p, _ := s.policies.Get(prefix)
	p.Usage = p.Usage.plus(s.usageIn(r))
	s.policies.Set(prefix, p)
	return r.to
}

// charge adds to the usage of all policies that cover key, unless they have yet to count it.
func (s *State) charge(key string, more Usage) {
	for p := range s.policiesOf(key) {
		if !s.unswept(TaskCountKeys, p.Prefix).contains(key) {
			p.Usage = p.Usage.plus(more)
			s.policies.Set(p.Prefix, p)
		}
	}
}

// fitQuotas makes writes fit their quotas, or returns a refusal. As in a full store, their keys lose the
// earlier values that nobody was promised, if that is needed.
func (d *draft) fitQuotas(entries []*Entry) *Decision {
	for {
		refusal := d.findExceededQuota(entries)
		if refusal == nil {
			return nil
		}
		freed := false
		for _, e := range entries {
			if len(e.Earlier) > 0 && !e.Now.Deleted && Covers(refusal.Key, e.Key) && !d.s.retains(e) {
				e.Earlier, freed = nil, true
			}
		}
		if !freed {
			return refusal
		}
	}
}

// findExceededQuota returns the refusal by the first quota that entries would exceed, or nil. Writes
// that don't grow pass even above a quota, and so do deletes alone.
func (d *draft) findExceededQuota(entries []*Entry) *Decision {
	var written []Policy // with a put under them
	var growth map[string]Usage
	for _, e := range entries {
		for p := range d.s.policiesOf(e.Key) {
			if !p.hasQuota() {
				continue
			}
			if growth == nil {
				growth = make(map[string]Usage)
			}
			more := e.usage().minus(d.s.Entry(e.Key).usage()).plus(historyUsage(d.s.retainedGrowth(e)))
			growth[p.Prefix] = growth[p.Prefix].plus(more)
			if !e.Now.Deleted && !slices.ContainsFunc(written, func(q Policy) bool { return q.Prefix == p.Prefix }) {
				written = append(written, p)
			}
		}
	}
	for _, p := range written {
		var refusal *Decision
		switch more := growth[p.Prefix]; {
		case p.MaxKeys > 0 && more.Keys > 0 && p.Usage.Keys+more.Keys > p.MaxKeys:
			refusal = d.refuseLimit(LimitQuotaKeys, p.MaxKeys)
		case p.MaxBytes > 0 && more.Bytes > 0 && p.Usage.Bytes+more.Bytes > p.MaxBytes:
			refusal = d.refuseLimit(LimitQuotaBytes, p.MaxBytes)
		default:
			continue
		}
		refusal.Key = p.Prefix
		return refusal
	}
	return nil
}

// checkLeasedQuota is fitQuotas for the write that a grant to w makes.
func (d *draft) checkLeasedQuota(put *Put, w *Waiter, reason string) *Decision {
	if d.s.policies.Len() == 0 {
		return nil
	}
	a := Attributes{ContentType: put.ContentType, Holder: w.Holder, Author: w.Principal, Reason: reason}
	return d.fitQuotas([]*Entry{d.leasedEntry(put.Key, Value{Data: put.Value, Revision: d.s.revision + 1}, a)})
}
