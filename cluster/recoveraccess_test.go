package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
)

// TestRecoverKeepsAccess: without the principals of the lost cluster, a recovered one would be open
// to everybody, or closed to all.
func TestRecoverKeepsAccess(t *testing.T) {
	b := fsm.NewBuilder(fsm.Header{AccessControl: true, Settings: fsm.DefaultSettings()})
	b.AddPrincipal(&fsm.Principal{Name: "ann", Grants: []fsm.Grant{{Rights: fsm.RightRead}}})
	b.AddCredential(&fsm.Credential{ID: "c", Principal: "ann"})
	lost, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	s, _, err := restoreInto(lostState{state: lost, StoredEnd: raftfix.StoredEnd{Index: 7, Term: 2}}, raft.Server{ID: "n1-0"}, "new", 0, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if ann := (fsm.Who{Principal: "ann", Credential: "c"}); !s.Allows(ann, fsm.RightRead, "k") || s.Allows(ann, fsm.RightWrite, "k") || !s.AccessControl() {
		t.Errorf("access control is on: %t, with %+v", s.AccessControl(), s.Counts())
	}
}

// If this fails, a recovery finalizes an upgrade that nobody has finalized, and the release before can't
// read the directory any more.
func TestRecoverKeepsLevel(t *testing.T) {
	for level := uint64(fsm.Level1); level <= fsm.KnownLevel(); level++ {
		lost, err := fsm.NewBuilder(fsm.Header{Level: level, Settings: fsm.DefaultSettings()}).State()
		if err != nil {
			t.Fatal(err)
		}
		s, _, err := restoreInto(lostState{state: lost}, raft.Server{ID: "n1-0"}, "new", 0, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if s.Level() != level {
			t.Errorf("a cluster at level %d is recovered at level %d", level, s.Level())
		}
	}
}
