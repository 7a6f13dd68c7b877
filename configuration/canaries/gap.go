package canaries

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
)

// target is the newest keys that some consumers may get. Its methods need a state with the same Stamp.
type target struct {
	*tree
	held []uint64 // see cohort

	mu   sync.Mutex // guards gaps
	gaps map[gapID]*gap
}

// maxGaps limits the memory of a target. A fleet shares a few versions.
const maxGaps = 256

// gapID is equal for versions that have the same writes.
type gapID struct {
	writes int
	held   string
}

// gap is what separates a version from a target. It never changes.
type gap struct {
	lacks []uint64 // the writes, also those that have made no difference

	// untried is the newest write or restore that needs a canary, and layer has it. It is 0 if there is none.
	untried uint64
	layer   string

	differs   bool     // some key has another value, or may have
	undone    []uint64 // the changes that the version has, and that their rollouts have taken back
	replaced  []uint64 // the lacking writes of keys that need a canary, and that a held change has written again
	isGone    bool     // the store doesn't have all values of the version
	byRestore bool     // it lacks a restore that needs a canary
}

// isClosed reports whether a consumer's result with the version is one with the target.
func (g *gap) isClosed() bool { return g.untried == 0 && len(g.undone) == 0 }

// covers reports whether the version has all writes that another one has.
func (g *gap) covers(other *gap) bool {
	return !slices.ContainsFunc(g.lacks, func(write uint64) bool {
		_, bothLack := slices.BinarySearch(other.lacks, write)
		return !bothLack
	})
}

func newTarget(t *tree, held []uint64) *target {
	return &target{tree: t, held: held, gaps: map[gapID]*gap{}}
}

func (t *target) gapOf(s *fsm.State, v version) *gap {
	v.revision = max(v.revision, t.after)
	var held []byte
	for _, write := range v.held {
		held = binary.AppendUvarint(held, write)
	}
	writes, _ := slices.BinarySearch(t.writes, v.revision+1)
	id := gapID{writes, string(held)}
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.gaps[id]
	if g == nil {
		g = t.compare(s, v.without(t.held))
		if len(t.gaps) < maxGaps {
			t.gaps[id] = g
		}
	}
	return g
}

// compare goes by the values, so that the rollback of a write needs no canary among those who never had it.
func (t *target) compare(s *fsm.State, v version) *gap {
	newest := version{fsm.MaxNumber, t.held}
	g := &gap{lacks: slices.DeleteFunc(t.lackedBy(v), func(write uint64) bool { return !newest.has(write) })}
	if len(g.lacks) == 0 {
		return g
	}
	isBeforeRestore := v.revision < t.restore
	if isBeforeRestore {
		g.differs, g.isGone = true, true
		g.byRestore = !isRestoreAccepted(s, t.layers, t.restore)
	}
	if g.byRestore {
		g.untried, g.layer = t.restore, t.layers[len(t.layers)-1]
	}
	for _, key := range t.keys {
		e := s.Entry(key)
		if e == nil {
			continue
		}
		next, _ := newest.valueOf(s, e)
		if next == nil || v.has(next.Revision) {
			continue
		}
		old, isKnown := v.valueOf(s, e)
		isKnown = isKnown && !isBeforeRestore
		if isKnown && history.IsSameValue(old, next) {
			continue
		}
		g.differs, g.isGone = true, g.isGone || !isKnown
		layer, writer := t.layerOf(key), t.around.WriterOf(s, key, next)
		before, _ := s.TreeValueAt(e, next.Revision-1)
		switch {
		case writer == rollouts.ByChange, isAccepted(s, layer, next.Revision):
			continue
		case writer == rollouts.ByUndo && before != nil && v.has(before.Revision):
			// Others never had the change. For them, the undo may bring back a write that no canary has passed.
			g.undone = append(g.undone, before.Revision)
			continue
		case next.Revision > g.untried:
			g.untried, g.layer = next.Revision, layer
		}
		if next.Revision == e.Now.Revision {
			continue
		}
		for earlier := range s.Values(e) {
			if !v.has(earlier.Revision) && earlier.Revision > t.restore {
				g.replaced = append(g.replaced, earlier.Revision)
			}
		}
	}
	return g
}
