package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

func foundedWorld(t *testing.T, level uint64, cluster string, above uint64) *world {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: level})
	w.do("", &fsm.FoundCluster{ClusterID: cluster, Above: above})
	return w
}

// If this fails, a caller that has read a tree in a lost cluster is told that the empty one in its
// successor is the same. Or an old log gives another state than it did.
func TestForeignRevisions(t *testing.T) {
	since := func(revision uint64) *fsm.Txn {
		return &fsm.Txn{
			Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: "app/k"}},
			Unchanged: []fsm.Unchanged{{Prefix: "other/", Since: revision}},
		}
	}
	w := foundedWorld(t, fsm.Level7, "new", 1000)
	for id, revision := range map[string]uint64{"lowest": 1, "highest": 999} {
		w.is(w.do(id, since(revision)), fsm.OutcomeRefused, fsm.RevisionMismatch)
	}
	for id, revision := range map[string]uint64{"zero": 0, "first": 1000} {
		if d := w.do(id, since(revision)); d.Outcome != fsm.OutcomeApplied {
			t.Errorf("unchanged since %d: %s", revision, d.Code)
		}
	}
	old := foundedWorld(t, fsm.Level6, "old", 1000)
	if d := old.do("r", since(999)); d.Outcome != fsm.OutcomeApplied {
		t.Errorf("at level 6: %s", d.Code)
	}
}

// If this fails, the history that a backup brings into a new cluster can't be read.
func TestRestoreTakesFirstRevision(t *testing.T) {
	for level, want := range map[uint64]uint64{fsm.Level6: 0, fsm.Level7: 1000} {
		w := foundedWorld(t, fsm.Level7, "new", 5000)
		w.is(w.restore("r", foundedWorld(t, level, "lost", 1000).s, 0), fsm.OutcomeApplied, fsm.Restored)
		if got := w.s.FirstRevision(); got != want {
			t.Errorf("after a backup of level %d, the first revision is %d, want %d", level, got, want)
		}
	}
}
