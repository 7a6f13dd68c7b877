package fsm

// The size of a State is about what it takes in memory, and never less than a snapshot of it takes
// unpacked. Settings.MaxSize limits it as follows:
//
//   - Writes are refused if the store would be larger than MaxSize after them. This counts
//     everything but request records, and deleted keys that are not retained.
//   - Locks may use another eighth of MaxSize. They must still work in a full store, because a
//     fenced key can only be deleted under its lock.
//   - For the same reason, a resource that has been locked before can be locked again until the
//     store is larger than twice MaxSize and that eighth.
//   - Deleted keys and request records may each use another eighth. If they take up more, the
//     oldest are dropped.
//   - So may the hashes that records leave, see hashLimit.

func (s *Settings) deletedShare() int64 { return s.MaxSize / 8 }
func (s *Settings) recordShare() int64  { return s.MaxSize / 8 }

// Sizes are the bytes that count towards Settings.MaxSize, by what uses them.
type Sizes struct {
	Keys     int64 // with their lifetimes and Entry.Earlier
	Retained int64 // values and deleted keys that only a retention keeps
	Fences   int64 // with their locks, and the resources marked by a Require
	Waiters  int64 // with the keys and slots that acquires have asked for
}

// Sizes divides Counts.Bytes, in constant time.
func (s *State) Sizes() Sizes {
	return Sizes{
		Keys:     s.entryBytes + s.lifetimeBytes,
		Retained: s.retainedBytes,
		Fences:   s.fenceBytes,
		Waiters:  s.waiterBytes + s.leaseKeys.bytes + s.slotChoices.bytes,
	}
}

// size returns what counts towards Settings.MaxSize.
func (s *State) size() int64 {
	parts := s.Sizes()
	return parts.Keys + parts.Retained + parts.Fences + parts.Waiters
}

// lockSizeLimit returns how large the store may get with a lock on resource.
func (s *State) lockSizeLimit(resource string) int64 {
	limit := s.settings.MaxSize + s.settings.MaxSize/8
	if s.storedFence(resource) != nil {
		limit += s.settings.MaxSize
	}
	return limit
}

// ImageLimit returns the largest size of an image that may be restored over s. It is above what
// any store with the same MaxSize can hold, so that its backup fits into a new cluster.
func (s *State) ImageLimit() int64 {
	return max(s.settings.MaxSize/2*5, s.size()+s.deletedBytes+s.requestBytes())
}

// Size returns how much the entry adds to the size of the store.
func (e *Entry) Size() int64 {
	return int64(96+len(e.Key)) + e.Now.size() + e.earlierSize()
}

func (e *Entry) earlierSize() int64 {
	n := int64(0)
	for _, v := range e.Earlier {
		n += v.size()
	}
	return n
}

func (v *Value) size() int64 {
	return int64(160 + len(v.Data) + len(v.ContentType) + len(v.Kind) + len(v.RequestID) + len(v.Holder) + len(v.Author) + len(v.Person) + len(v.Reason))
}

// Size returns how much the fence adds to the size of the store. What a write, a renewal or a
// revoke may add to it later counts from the beginning, so that these work in a full store.
func (f *Fence) Size() int64 {
	n := 192 + len(f.Resource)
	resource, holder := len(f.Resource), -1 // the longest names that Enforced has or may get
	if f.Enforced != nil {
		resource, holder = len(f.Enforced.Resource), len(f.Enforced.Holder)
	}
	for _, issue := range f.Tokens {
		n += int(issue.size())
		holder = max(holder, len(issue.Holder))
	}
	if holder >= 0 {
		n += 128 + resource + holder + MaxRequestIDBytes
	}
	for _, p := range f.Points {
		n += 64 + len(p.Name)
	}
	if f.Sequence != nil {
		n += int(f.Sequence.size())
	}
	if l := f.Lock; l != nil {
		n += 256 + len(l.Holder) + len(l.LeaseID) + len(l.RequestID) + MaxRequestIDBytes
	}
	return int64(n)
}

func (i IssuedToken) size() int64 {
	return int64(96+len(i.Holder)+len(i.Principal)) + textsSize(i.Delegates)
}

func textsSize(all []string) int64 {
	n := 0
	for _, s := range all {
		n += 16 + len(s)
	}
	return int64(n)
}

func (q *Sequence) size() int64 { return int64(112 + len(q.Key)) }

// Size returns how much the waiter adds to the size of the store. That is at least as much as the
// fence and the lock it will get, so a grant never makes the store larger.
func (w *Waiter) Size() int64 {
	return int64(1024+3*len(w.Resource)+4*len(w.Holder)+2*len(w.LeaseID)+2*len(w.RequestID)+len(w.Node)+MaxRequestIDBytes) +
		int64(2*len(w.Principal)+len(w.Credential)) + 2*textsSize(w.Delegates)
}

// leastRecordSize is the size of a whole request record without its texts.
const leastRecordSize = 160

// Size returns how much the request record adds to the size of the store.
func (r *Record) Size() int64 {
	n := leastRecordSize + len(r.Key) + len(r.Principal)
	if m := r.More; m != nil {
		n += 128 + len(m.Holder) + len(m.Key) + 8*len(m.Versions)
	}
	return int64(n)
}

// RequiredSize returns how much a resource marked by a Require adds to the size of the store.
func RequiredSize(resource string) int64 { return int64(64 + len(resource)) }
