package fsm

import (
	"iter"
	"math"
)

// retainedValues are those of one key, at least one. They have their own tree, so that Erase drops any number
// of them in constant time.
type retainedValues struct {
	byRevision sortedMap[uint64, *RetainedValue]
	generation uint64 // of the keyTable that may change byRevision in place
	bytes      int64
	dueMs      int64 // of the key in keyTable.expiries, or unscheduled
}

const unscheduled = math.MinInt64

// Retained yields the retained values of the keys that start with prefix, in order of key and revision.
func (t *keyTable) Retained(prefix string) iter.Seq[*RetainedValue] {
	return func(yield func(*RetainedValue) bool) {
		for values := range withPrefix(t.retained, prefix, "") {
			more := true
			walkMap(values.byRevision).Scan(func(_ uint64, r *RetainedValue) bool {
				more = yield(r)
				return more
			})
			if !more {
				return
			}
		}
	}
}

// descendRetained yields the retained values of key up to a revision, the newest first.
func (t *keyTable) descendRetained(key string, upTo uint64, yield func(*Value) bool) {
	if values, found := t.retained.Get(key); found {
		walkMap(values.byRevision).Descend(upTo, func(_ uint64, r *RetainedValue) bool { return yield(r.Value) })
	}
}

// oldestRetained returns the oldest retained value of key, or nil.
func (t *keyTable) oldestRetained(key string) (oldest *RetainedValue) {
	if values, found := t.retained.Get(key); found {
		_, oldest, _ = values.byRevision.Min()
	}
	return oldest
}

// newestRetained returns the newest retained value of key, or nil.
func (t *keyTable) newestRetained(key string) (newest *RetainedValue) {
	if values, found := t.retained.Get(key); found {
		_, newest, _ = values.byRevision.Max()
	}
	return newest
}

// editRetained returns the values of key in a tree that may be changed. The caller stores them.
func (t *keyTable) editRetained(key string) retainedValues {
	values, found := t.retained.Get(key)
	if !found {
		values.byRevision, values.dueMs = newSortedMap[uint64, *RetainedValue](), unscheduled
	} else if values.generation != t.generation {
		values.byRevision = values.byRevision.Copy()
	}
	values.generation = t.generation
	return values
}

// addRetained adds r. The caller schedules the expiry of its key.
func (s *State) addRetained(r *RetainedValue) {
	values := s.editRetained(r.Key)
	values.byRevision.Set(r.Value.Revision, r)
	values.bytes += r.Size()
	s.retained.Set(r.Key, values)
	s.chargeRetained(r.Key, r.Size())
}

// dropOldestRetained drops the oldest retained value of key, which must have one.
func (s *State) dropOldestRetained(key string) {
	values := s.editRetained(key)
	if values.byRevision.Len() == 1 {
		s.dropRetained(key)
		return
	}
	_, r, _ := values.byRevision.PopMin()
	values.bytes -= r.Size()
	s.retained.Set(key, values)
	s.chargeRetained(key, -r.Size())
	s.scheduleExpiry(key)
}

// dropRetained drops all retained values of key. A deleted key is then kept like any other.
func (s *State) dropRetained(key string) {
	newest := s.newestRetained(key)
	if newest == nil {
		return
	}
	values, _ := s.retained.Delete(key)
	s.expiries.Delete(deadline{atMs: values.dueMs, resource: key})
	s.chargeRetained(key, -values.bytes)
	if e := s.Entry(key); e != nil && e.IsRetained() {
		ordinary := *e
		ordinary.DeletedMs = newest.SinceMs
		s.setEntry(&ordinary)
	}
}

func (s *State) chargeRetained(key string, bytes int64) {
	s.retainedBytes += bytes
	s.charge(key, historyUsage(bytes))
}

// scheduleExpiry notes when the oldest retained value of key expires, if there is one.
func (t *keyTable) scheduleExpiry(key string) {
	values, found := t.retained.Get(key)
	if !found {
		return
	}
	_, oldest, _ := values.byRevision.Min()
	dueMs := oldest.SinceMs + t.retentionOf(key)
	if dueMs != values.dueMs {
		t.expiries.Delete(deadline{atMs: values.dueMs, resource: key})
		values.dueMs = dueMs
		t.retained.Set(key, values)
		t.expiries.Set(deadline{atMs: dueMs, resource: key})
	}
}

// scheduleExpiries is scheduleExpiry for the keys in r.
func (t *keyTable) scheduleExpiries(r stretch) {
	for key := range within(t.retained.Copy(), r) {
		t.scheduleExpiry(key)
	}
}

// reschedule does a stride of TaskReschedule, and returns where it has stopped.
func (s *State) reschedule(rest stretch) string {
	r := shorten(rest, s.retained, s.stride(TaskReschedule))
	s.scheduleExpiries(r)
	return r.to
}

// nextExpiry returns the key whose oldest retained value expires first, and whether there is one. Nothing
// expires during TaskReschedule, because some times in keyTable.expiries are those of an earlier retention.
func (s *State) nextExpiry() (deadline, bool) {
	next, found := s.expiries.Min()
	return next, found && !s.isSweeping(TaskReschedule)
}
