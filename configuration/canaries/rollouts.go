package canaries

import (
	"slices"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
)

// changes has what a backlog must know about the rollouts around its layers. A rollout watches its own change, so that
// needs no canary. But it is released only when the rollout is done, because it may be undone.
type changes struct {
	around rollouts.Around

	unfinished []uint64
	staged     []uint64 // those of them that stages still keep from some instances
	done       version
	undone     version // with the writes that they have replaced

	// shelved has the writes that no canary releases: the changes that aren't done, and the writes that they have
	// replaced. The value before a correction is the bad one, so neither a stage nor an undo must bring it to all.
	shelved version
	// granted has the unfinished changes that instances get, as far as stages admit them.
	granted version
	// needs has what comes with a staged change, because no canary can try it first: a restore, and the other keys of a
	// write that the change corrects.
	needs map[uint64]version
}

func findChanges(s *fsm.State, layers []string) changes {
	c := changes{around: rollouts.FindAround(s, layers), needs: map[uint64]version{}}
	unfinished, undone, done := c.around.Changes()
	c.unfinished, c.staged, c.done, c.undone = unfinished, c.around.HeldFrom(s, nil), only(done...), only(undone...)
	c.shelved = only(unfinished...).union(c.undone)
	return c
}

// shelveReplaced adds the writes that changes have replaced. It leaves out and returns those that a canary must still
// try together with the change, because they have other keys too.
func (b *backlog) shelveReplaced() (corrected version) {
	var visible []uint64
	isChange := b.shelved.has
	for _, k := range b.keys {
		lacking := k.after(b.released)
		n := slices.IndexFunc(lacking, isChange)
		if n < 0 {
			visible = append(visible, lacking...)
			continue
		}
		change, replaced := lacking[n], only(lacking[n+1:]...)
		switch {
		case b.undone.has(change):
			b.undone, b.shelved = b.undone.union(replaced), b.shelved.union(replaced)
		case slices.Contains(b.staged, change):
			b.needs[change], b.shelved = b.needs[change].union(replaced), b.shelved.union(replaced)
		default:
			corrected = corrected.union(replaced)
		}
	}
	hidden := corrected.without(only(visible...))
	b.shelved = b.shelved.union(hidden)
	return corrected.without(hidden)
}

// grant lets the unfinished changes pass. One may depend on an earlier write, so it waits until that is released, or has
// failed for certain.
func (b *backlog) grant(s *fsm.State, corrected version) {
	var failedUpTo uint64
	isTried := false
	for _, t := range b.Trials {
		isTried = isTried || t.Departure == nil
		if t.Failure.isCertain() {
			failedUpTo = max(failedUpTo, t.Failure.UpTo)
		}
	}
	waiting := b.unreleased(s, everything)
	for _, change := range b.unfinished {
		comesFirst := func(write uint64) bool {
			isTriedWithChange := isTried && corrected.has(write)
			isOpen := write > failedUpTo || isTriedWithChange
			return isOpen && write < change && write != b.restore && b.IdleMs == 0
		}
		if change > b.restore && slices.Contains(b.staged, change) {
			b.needs[change] = b.needs[change].union(upTo(b.restore))
		}
		given := b.released.union(b.granted)
		if !slices.ContainsFunc(waiting, comesFirst) && b.keepsSchemas(s, given, given.union(only(change), b.needs[change])) {
			b.granted = b.granted.union(only(change))
		}
	}
}

// withChanges returns v with the changes that an instance gets, and without those that are undone. heldBack has the
// changes that stages keep from it.
func (b *backlog) withChanges(v version, heldBack []uint64) version {
	for change, needed := range b.needs {
		if b.granted.has(change) && !slices.Contains(heldBack, change) {
			v = v.union(needed)
		}
	}
	return v.union(b.granted).without(b.undone.union(only(heldBack...)))
}
