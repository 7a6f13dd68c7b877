package fsm

import (
	"iter"
	"slices"
)

// Values name their author, and a name can be given to somebody else once its principal is removed. So from Level7
// on, the store notes when each principal was created.

// CreatedAt returns the revision that has created a principal. A value from before that is not its own. The result
// is 0 if the principal comes from a restore, or from below Level7.
func (t *accessTable) CreatedAt(name string) uint64 {
	revision, _ := t.created.Get(name)
	return revision
}

// Creations yields the principals for which CreatedAt is not 0, in order of name.
func (t *accessTable) Creations() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for p := range t.Principals() {
			if revision := t.CreatedAt(p.Name); revision != 0 && !yield(p.Name, revision) {
				return
			}
		}
	}
}

// SetCreatedAt sets State.CreatedAt.
func (b *Builder) SetCreatedAt(name string, revision uint64) { b.s.created.Set(name, revision) }

// noteCreations follows a change that has turned before into t.
func (t *accessTable) noteCreations(op *ChangeAccess, before *accessTable) {
	t.created = t.created.Copy()
	for _, name := range op.RemovePrincipals {
		t.created.Delete(name)
	}
	for _, p := range op.Principals {
		if _, existed := before.principals.Get(p.Name); !existed || slices.Contains(op.RemovePrincipals, p.Name) {
			t.created.Set(p.Name, t.accessRevision)
		}
	}
}
