package fsm

import "slices"

// Entry is one key with its current value and the earlier ones that are still kept. An Entry in a
// State never changes, a write replaces it.
type Entry struct {
	Key            string
	CreateRevision uint64   // of the write that created the key, the last time if it was deleted in between
	Now            *Value   // the newest value; a tombstone if the key is deleted
	Earlier        []*Value // newest first, bounded by Settings.History and MaxEarlierBytes
	DeletedMs      int64    // cluster clock of the deletion, 0 while the key exists; but see IsRetained
}

// Value is what one write stored. It never changes, and successive entries of a key share it. Only a node
// may have several copies (key_packed.go), so its code compares revisions and not addresses.
type Value struct {
	*Attributes // never nil

	Data      []byte
	Version   uint64 // number of writes to this key so far, including deletes
	Revision  uint64 // store-wide number of the change; the key's ETag
	Token     uint64 // fencing token of the write, 0 for none
	RequestID string
	WallMs    int64 // leader's wall clock in Unix milliseconds, only shown
}

// At returns the value that the key had at revision, and whether it is still kept.
func (e *Entry) At(revision uint64) (*Value, bool) {
	if e.Now.Revision <= revision {
		return e.Now, true
	}
	for _, v := range e.Earlier {
		if v.Revision <= revision {
			return v, true
		}
	}
	return nil, false
}

// NewEntry returns an entry without earlier values. Most keys of a large store have none, so the
// entry and its value are allocated as one object. That halves the work of the garbage collector.
func NewEntry(key string, createRevision uint64, now Value) *Entry {
	one := &struct {
		entry Entry
		now   Value
	}{Entry{Key: key, CreateRevision: createRevision}, now}
	one.entry.Now = &one.now
	return &one.entry
}

// successor returns the entry after v was written. e is nil for a new key. At most history earlier
// values are kept.
func (e *Entry) successor(key string, v Value, history int64) *Entry {
	if e == nil {
		return NewEntry(key, v.Revision, v)
	}
	next := &Entry{Key: e.Key, CreateRevision: e.CreateRevision, Now: new(v)}
	if e.Now.Deleted && !v.Deleted {
		next.CreateRevision = v.Revision
	}
	last, earlier := e.Now, e.Earlier
	if v.Origin != OriginUnknown && !v.NoPast && (last.Leased || slices.ContainsFunc(earlier, isLeased)) {
		kept := thinned(append([]*Value{last}, earlier...), history)
		last, earlier = kept[0], kept[1:]
	}
	next.Earlier = earlierValues(last, earlier, history)
	return next
}

// earlierValues returns the values to keep after a write, the newest first: at most history of
// them, with at most MaxEarlierBytes.
func earlierValues(last *Value, earlier []*Value, history int64) []*Value {
	if history <= 0 {
		return nil
	}
	n := min(len(earlier)+1, int(history))
	kept := append(make([]*Value, 0, n), last)
	kept = append(kept, earlier[:n-1]...)
	bytes := 0
	for i, v := range kept {
		bytes += len(v.Data)
		if bytes > MaxEarlierBytes {
			clear(kept[i:])
			return kept[:i]
		}
	}
	return kept
}
