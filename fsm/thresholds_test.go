package fsm_test

import (
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// useThresholds lets the first step of a history choose how soon its store has the forms of a large one.
func useThresholds(s script) (undo func()) {
	seed := sha256.Sum256(s[:min(len(s), stepBytes)])
	c, to := choices(seed[:]), fsm.CurrentThresholds()
	to.BusyCount = pick(&c, 0, 1, 3, to.BusyCount)
	to.BusyLoad = pick(&c, 0, to.BusyLoad)
	if c.of(4) != 0 {
		to.FullKeyNode, to.SparseKeyNode = 4, 2
	}
	before, packedBefore := fsm.SetThresholds(to), packing.From(pick(&c, 2, 2, 4, 0))
	return func() {
		fsm.SetThresholds(before)
		packing.From(packedBefore)
	}
}

// largeForms has the forms of a large store that histories have yet to reach.
type largeForms []string

func allLargeForms() *largeForms { return &largeForms{"short records", "hashes", "a split tree"} }

func (f *largeForms) see(s *fsm.State) {
	has := map[string]bool{
		"short records": len(shortRevisions(s)) > 0, "hashes": s.RequestHashCount() > 0, "a split tree": fsm.HasSplitTree(s),
	}
	*f = slices.DeleteFunc(*f, func(form string) bool { return has[form] })
}

func (f *largeForms) need(t *testing.T) {
	if len(*f) > 0 {
		t.Errorf("no history has reached %q", *f)
	}
}

func shortRevisions(s *fsm.State) (all []uint64) {
	for r := range s.ShortRecords(false) {
		all = append(all, r.Revision)
	}
	return all
}
