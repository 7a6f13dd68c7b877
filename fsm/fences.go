package fsm

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// fenceTable holds the fences, and the resources that always need a token.
type fenceTable struct {
	fences   *btree.Map[string, *Fence]   // by resource
	required *btree.Map[string, struct{}] // resources marked by a Require

	locked    *btree.Map[string, struct{}] // resources that are locked now; a renewal need not change it
	locksOf   tally                        // locks held, by principal; without access control there is none
	issuedFor *btree.Map[uint64, string]   // resource of each token in Fence.Tokens
	idle      *btree.BTreeG[deadline]      // fences to forget, at their KeptUntilMs

	fenceBytes int64 // of fences and required
}

func newFenceTable() fenceTable {
	return fenceTable{
		fences:    new(btree.Map[string, *Fence]),
		required:  new(btree.Map[string, struct{}]),
		locked:    new(btree.Map[string, struct{}]),
		locksOf:   newTally(),
		issuedFor: new(btree.Map[uint64, string]),
		idle:      newDeadlines(),
	}
}

func (t *fenceTable) copy() fenceTable {
	next := *t
	next.fences, next.required, next.locked = t.fences.Copy(), t.required.Copy(), t.locked.Copy()
	next.locksOf, next.issuedFor, next.idle = t.locksOf.copy(), t.issuedFor.Copy(), t.idle.Copy()
	return next
}

// Fence returns the fence of exactly this resource, or nil.
func (t *fenceTable) Fence(resource string) *Fence {
	f, _ := t.fences.Get(resource)
	return f
}

// Fences yields the fences, in order of resource, whose resource starts with prefix and is
// greater than after.
func (t *fenceTable) Fences(prefix, after string) iter.Seq[*Fence] {
	return withPrefix(t.fences, prefix, after)
}

// Locks is like Fences, for resources that are locked now.
func (t *fenceTable) Locks(prefix, after string) iter.Seq[*Fence] {
	return func(yield func(*Fence) bool) {
		for resource := range resourcesIn(t.locked, prefix, after) {
			if !yield(t.Fence(resource)) {
				return
			}
		}
	}
}

// overlappingLock returns the fence of a locked resource that overlaps resource, or nil.
func (t *fenceTable) overlappingLock(resource string) *Fence {
	for r := range covering(resource) {
		if _, locked := t.locked.Get(r); locked {
			return t.Fence(r)
		}
	}
	if isPrefix(resource) {
		for f := range t.Locks(resource, "") {
			return f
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
	return resourcesIn(t.required, prefix, after)
}

func resourcesIn(set *btree.Map[string, struct{}], prefix, after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		set.Ascend(max(prefix, after), func(resource string, _ struct{}) bool {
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
	if f.Lock != nil && !wasLocked {
		t.locked.Set(f.Resource, struct{}{})
	} else if f.Lock == nil && wasLocked {
		t.locked.Delete(f.Resource)
	}
	if p := f.lockToken().Principal; p != "" && !wasLocked {
		t.locksOf.add(p, 1)
	}
	if wasLocked && f.Lock == nil && old.lockToken().Principal != "" {
		t.locksOf.add(old.lockToken().Principal, -1)
	}
	return old
}

func (t *fenceTable) removeFence(resource string) {
	f, _ := t.fences.Delete(resource)
	t.fenceBytes -= f.Size()
	t.idle.Delete(deadline{atMs: f.KeptUntilMs, resource: resource})
	for _, token := range f.Tokens {
		t.issuedFor.Delete(token.Token)
	}
}
