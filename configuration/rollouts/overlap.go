package rollouts

import (
	"iter"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxOverlapping is how many rollouts Overlapping returns.
const maxOverlapping = 10

// Overlapping returns the unfinished rollouts of the prefixes above a prefix, and then of those below it.
func Overlapping(s *fsm.State, prefix string) (found []wire.RolloutRef) {
	for _, other := range slices.AppendSeq(slices.Collect(FoldersOf(prefix)), recorded(s, prefix)) {
		if other == prefix || len(found) == maxOverlapping {
			continue
		}
		if r := latest(s, other); r != nil && IsUnfinished(r.Phase) {
			found = append(found, *refTo(r))
		}
	}
	return found
}

func refTo(r *wire.Rollout) *wire.RolloutRef {
	return &wire.RolloutRef{Prefix: r.Prefix, Phase: r.Phase, Revision: r.Revision, ContinuedBy: r.ContinuedBy}
}

// FoldersOf yields the prefixes of a key that end in a slash, the shortest first.
func FoldersOf(key string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(key) {
			if key[i] == '/' && !yield(key[:i+1]) {
				return
			}
		}
	}
}
