package fsm

import "math"

// Under a Policy with a retention, a value that its Entry drops is retained:
//
//  1. It moves into a tree beside the entries. So a write costs the same however long the history is.
//  2. A deleted key retains all its values at once. Its tombstone stays as long as one of them does.
//  3. Both count towards Settings.MaxSize. A full store refuses writes instead of dropping them.
//  4. A value expires when it has been retained for the longest retention that covers its key now.
//  5. If that is less than DeletedKeptMs, a deleted key then gets back the values it would have without one.
//
// A key with retained values continues to retain after its policy is gone, until they have expired.
// Otherwise its history could get a gap.

// RetainedValue is an earlier value of a key that only a retention keeps. It never changes.
type RetainedValue struct {
	Key     string
	Value   *Value
	SinceMs int64 // cluster clock when its entry dropped it
}

// Size returns how much the value adds to the size of the store.
func (r *RetainedValue) Size() int64 { return retainedSize(r.Key, r.Value) }

func retainedSize(key string, v *Value) int64 { return int64(64+len(key)) + v.size() }

// retainedTombstone is the Entry.DeletedMs of a deleted key with retained values.
const retainedTombstone = math.MaxInt64

// IsRetained reports whether e is a deleted key that a retention keeps. It then counts towards the size of
// the store, and not towards the share of deleted keys.
func (e *Entry) IsRetained() bool { return e.DeletedMs == retainedTombstone }

// retentionOf returns the longest retention that covers key, or 0.
func (t *keyTable) retentionOf(key string) (ms int64) {
	for p := range t.policiesOf(key) {
		ms = max(ms, p.RetentionMs)
	}
	return ms
}

// retains reports whether values are retained that e drops when it replaces the entry of its key.
func (s *State) retains(e *Entry) bool {
	return !e.Now.NoPast && (s.retentionOf(e.Key) > 0 || s.mayHaveOverdue() && s.oldestRetained(e.Key) != nil)
}

// mayHaveOverdue reports whether any value may be retained although its retention has ended or was removed.
// That is rare, so most writes need no search (BenchmarkWriteBesidePolicy).
func (s *State) mayHaveOverdue() bool {
	next, found := s.expiries.Min()
	return found && (next.atMs <= s.clockMs || s.isSweeping(TaskReschedule))
}

// droppedBy returns the values to retain if e replaces the entry of its key, the newest first.
func (t *keyTable) droppedBy(e *Entry) (dropped []*Value) {
	old := t.Entry(e.Key)
	if old == nil {
		return nil
	}
	keptFrom := uint64(math.MaxUint64)
	if n := len(e.Earlier); n > 0 && !e.Now.Deleted {
		keptFrom = e.Earlier[n-1].Revision
	}
	for i := range 1 + len(old.Earlier) {
		v := old.Now
		if i > 0 {
			v = old.Earlier[i-1]
		}
		if v.Revision >= keptFrom {
			continue
		}
		var before *Value
		if i < len(old.Earlier) {
			before = old.Earlier[i]
		} else if r := t.newestRetained(e.Key); r != nil {
			before = r.Value
		}
		if e.Now.Origin == OriginUnknown || !meansNothing(v, before) {
			dropped = append(dropped, v)
		}
	}
	return dropped
}

// retainedGrowth returns how many bytes the store retains if e replaces the entry of its key.
func (s *State) retainedGrowth(e *Entry) (bytes int64) {
	if !s.retains(e) {
		return 0
	}
	for _, v := range s.droppedBy(e) {
		bytes += retainedSize(e.Key, v)
	}
	if e.Now.Deleted {
		bytes += e.Size() - e.earlierSize()
	}
	return bytes
}

// retainDropped retains the values that e drops. e must not be in a state yet.
func (s *State) retainDropped(e *Entry) {
	for _, v := range s.droppedBy(e) {
		s.addRetained(&RetainedValue{e.Key, v.detached(), s.clockMs})
	}
	if e.Now.Deleted {
		e.Earlier, e.DeletedMs = nil, retainedTombstone
	}
	s.scheduleExpiry(e.Key)
}

// expireRetained ends the retention of the oldest retained value of key.
func (s *State) expireRetained(key string) {
	last := s.lastValues(key)
	if last == nil {
		s.dropOldestRetained(key)
		return
	}
	s.dropRetained(key)
	ordinary := *s.Entry(key)
	ordinary.Earlier = earlierValues(last[0], last[1:], s.settings.History)
	s.setEntry(&ordinary)
	s.limitDeleted(s.settings.deletedShare(), 1)
}

// lastValues returns the retained values of a deleted key, the newest first, if they all expire together
// and the key would still have them without a retention. Otherwise it returns nil.
func (s *State) lastValues(key string) (last []*Value) {
	e, oldest := s.Entry(key), s.oldestRetained(key)
	values, _ := s.retained.Get(key)
	if e == nil || !e.IsRetained() || oldest.SinceMs+DeletedKeptMs <= s.clockMs || int64(values.byRevision.Len()) > s.settings.History {
		return nil
	}
	s.descendRetained(key, e.Now.Revision, func(v *Value) bool {
		last = append(last, v)
		return true
	})
	if s.newestRetained(key).SinceMs != oldest.SinceMs {
		return nil
	}
	return last
}
