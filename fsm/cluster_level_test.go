package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a cluster uses rules that one of its members doesn't know, or returns to old ones.
func TestRaise(t *testing.T) {
	w := newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "c"})
	image := w.s
	announce := func(name string, level uint64) {
		w.do("", &fsm.SetMember{Member: fsm.Member{Name: name, ServerID: name + "-1", Format: level}})
	}
	isAt := func(when string, level uint64) {
		t.Helper()
		if got := w.s.Level(); got != level {
			t.Fatalf("%s, the level is %d, want %d", when, got, level)
		}
	}
	announce("n1", fsm.Level2)
	for _, known := range []uint64{0, fsm.Level1} {
		announce("n2", known)
		w.is(w.do("", &fsm.Raise{Level: fsm.Level2}), fsm.OutcomeRefused, fsm.LimitExceeded)
		isAt("with a member that doesn't know level 2", fsm.Level1)
	}
	announce("n2", fsm.Level2)
	for range 2 {
		w.is(w.do("", &fsm.Raise{Level: fsm.Level2}), fsm.OutcomeApplied, fsm.Recorded)
		isAt("after the raise", fsm.Level2)
	}
	raises := 0
	for e := range w.s.Events(0) {
		if e.Decision.Op == fsm.KindRaise && e.Decision.Outcome == fsm.OutcomeApplied {
			raises++
		}
	}
	if raises != 1 {
		t.Errorf("the evidence log has %d raises, want 1", raises)
	}
	w.is(w.restore("r", image, 0), fsm.OutcomeApplied, fsm.Restored)
	isAt("after the restore of an image of level 1", fsm.Level2)
}

// If this fails, anybody can take away the way back to an older build.
func TestRaiseNeedsRight(t *testing.T) {
	w := newWorld(t)
	w.do("", &fsm.FoundCluster{ClusterID: "c", Access: fsm.ChangeAccess{
		Control: fsm.SwitchOn,
		Principals: []fsm.Principal{
			{Name: "admin", Grants: []fsm.Grant{{Rights: fsm.AllRights}}},
			{Name: "app", Grants: []fsm.Grant{{Rights: fsm.AllRights &^ fsm.RightMembers}}},
		},
		Credentials: []fsm.Credential{{ID: "of-admin", Principal: "admin"}, {ID: "of-app", Principal: "app"}},
	}})
	w.as = "app"
	w.is(w.do("", &fsm.Raise{Level: fsm.Level2}), fsm.OutcomeRefused, fsm.Forbidden)
	w.as = "admin"
	w.is(w.do("", &fsm.Raise{Level: fsm.Level2}), fsm.OutcomeApplied, fsm.Recorded)
}
