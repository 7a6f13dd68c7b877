package fsm

import (
	"iter"
	"slices"
	"strings"
)

// fenceTable holds the fences, and the resources that always need a token.
type fenceTable struct {
	fences   sortedMap[string, *Fence]   // by resource; see storedFence
	required sortedMap[string, struct{}] // resources marked by a Require

	leases    leaseTree                 // all that a renewal changes
	locked    sortedMap[string, int]    // slot in leases of each resource that is locked now
	locksOf   tally                     // locks held, by principal; without access control there is none
	issuedFor sortedMap[uint64, string] // resource of each token in Fence.Tokens or a Lifetime
	idle      sortedSet[deadline]       // fences to forget, at their KeptUntilMs

	fenceBytes int64 // of fences and required
}

func newFenceTable() fenceTable {
	return fenceTable{
		fences:    newSortedMap[string, *Fence](),
		required:  newSortedMap[string, struct{}](),
		locked:    newSortedMap[string, int](),
		locksOf:   newTally(),
		issuedFor: newSortedMap[uint64, string](),
		idle:      newDeadlines(),
	}
}

func (t *fenceTable) copy() fenceTable {
	next := *t
	next.fences, next.required, next.locked = t.fences.Copy(), t.required.Copy(), t.locked.Copy()
	next.locksOf, next.issuedFor, next.idle = t.locksOf.copy(), t.issuedFor.Copy(), t.idle.Copy()
	next.leases = t.leases.copy()
	return next
}

// Fence returns the fence of exactly this resource, or nil.
func (t *fenceTable) Fence(resource string) *Fence { return t.withLease(t.storedFence(resource), nil) }

// storedFence is a cheaper Fence. Its lock may lack renewals, so don't read the times in it.
func (t *fenceTable) storedFence(resource string) *Fence {
	f, _ := t.fences.Get(resource)
	return f
}

// withLease brings the lock of a stored fence up to date, see lease.view. f may be nil.
func (t *fenceTable) withLease(f *Fence, v *fenceView) *Fence {
	if f == nil || f.Lock == nil {
		return f
	}
	slot, _ := t.locked.Get(f.Resource)
	return t.leases.get(slot).view(v)
}

// Fences yields the fences, in order of resource, whose resource starts with prefix and is
// greater than after.
func (t *fenceTable) Fences(prefix, after string) iter.Seq[*Fence] {
	return t.viewFences(prefix, after, nil)
}

// ScanFences yields all fences in order of resource. It makes no garbage, because each is only
// valid until the next.
func (t *fenceTable) ScanFences() iter.Seq[*Fence] { return t.viewFences("", "", new(fenceView)) }

func (t *fenceTable) viewFences(prefix, after string, v *fenceView) iter.Seq[*Fence] {
	return func(yield func(*Fence) bool) {
		for f := range withPrefix(t.fences, prefix, after) {
			if !yield(t.withLease(f, v)) {
				return
			}
		}
	}
}

// Locks is like Fences, for resources that are locked now.
func (t *fenceTable) Locks(prefix, after string) iter.Seq[*Fence] {
	return func(yield func(*Fence) bool) {
		for slot := range withPrefix(t.locked, prefix, after) {
			if !yield(t.leases.get(slot).view(nil)) {
				return
			}
		}
	}
}

// overlappingLock returns the fence of a locked resource that overlaps resource, or nil. A shared lock overlaps no key.
func (s *State) overlappingLock(resource string) *Fence {
	if _, locked := s.locked.Get(resource); locked { // the lock of a key can outlast the sharing of one above it
		return s.Fence(resource)
	}
	for r := range covering(resource) {
		if _, locked := s.locked.Get(r); !locked {
			continue
		}
		if f := s.Fence(r); isPrefix(resource) || !s.isShared(f) {
			return f
		}
	}
	if isPrefix(resource) {
		for locked := range within(s.locked, under(resource)) {
			return s.Fence(locked)
		}
	}
	return nil
}

// IsRequired reports whether exactly this resource was marked by a Require.
func (t *fenceTable) IsRequired(resource string) bool {
	_, marked := t.required.Get(resource)
	return marked
}

// Required yields the resources marked by a Require, in order, that start with prefix and are
// greater than after.
func (t *fenceTable) Required(prefix, after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		walkMap(t.required).Ascend(max(prefix, after), func(resource string, _ struct{}) bool {
			if after != "" && resource <= after {
				return true
			}
			return strings.HasPrefix(resource, prefix) && yield(resource)
		})
	}
}

func (t *fenceTable) markRequired(resource string) {
	if _, marked := t.required.Set(resource, struct{}{}); !marked {
		t.fenceBytes += RequiredSize(resource)
	}
}

// putFence adds a fence, or replaces the one of the same resource, which it returns.
func (t *fenceTable) putFence(f *Fence) (old *Fence) {
	old, _ = t.fences.Set(f.Resource, f)
	t.fenceBytes += f.Size()
	if old != nil {
		t.fenceBytes -= old.Size()
		for _, token := range old.Tokens {
			if !slices.ContainsFunc(f.Tokens, func(kept IssuedToken) bool { return kept.Token == token.Token }) {
				t.issuedFor.Delete(token.Token)
			}
		}
	}
	if n := len(f.Tokens); n > 0 && (old == nil || old.Issued != f.Issued) { // only the newest token can be new
		t.issuedFor.Set(f.Tokens[n-1].Token, f.Resource)
	}
	wasLocked := old != nil && old.Lock != nil
	t.putLease(old, f)
	if p := f.lockToken().Principal; p != "" && !wasLocked {
		t.locksOf.add(p, 1)
	} else if wasLocked && f.Lock == nil && old.lockToken().Principal != "" {
		t.locksOf.add(old.lockToken().Principal, -1)
	}
	return old
}

// putLease begins or ends the lease of f, which has replaced old. A lock that stays keeps its lease,
// whatever times f has.
func (t *fenceTable) putLease(old, f *Fence) {
	switch wasLocked := old != nil && old.Lock != nil; {
	case wasLocked && f.Lock != nil:
		slot, _ := t.locked.Get(f.Resource)
		t.leases.edit(slot).fence = f
	case wasLocked:
		slot, _ := t.locked.Delete(f.Resource)
		*t.leases.edit(slot) = lease{}
	case f.Lock != nil:
		t.locked.Set(f.Resource, t.leases.add(leaseOf(f)))
	}
	t.leases.reindex()
}

// removeFence returns the fence that it has removed.
func (t *fenceTable) removeFence(resource string) *Fence {
	f, _ := t.fences.Delete(resource)
	t.fenceBytes -= f.Size()
	t.idle.Delete(deadline{atMs: f.KeptUntilMs, resource: resource})
	for _, token := range f.Tokens {
		t.issuedFor.Delete(token.Token)
	}
	return f
}
