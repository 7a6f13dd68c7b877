package fsm_test

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// releasedRings has the ring in which the releases keep an event that is no refusal.
var releasedRings = map[fsm.Code]int{
	fsm.Granted: fsm.RingLocks, fsm.Released: fsm.RingLocks, fsm.Expired: fsm.RingLocks,
	fsm.WaitOver: fsm.RingLocks, fsm.Withdrawn: fsm.RingLocks,
	fsm.Revoked: fsm.RingAdministration, fsm.Required: fsm.RingAdministration, fsm.Erased: fsm.RingAdministration,
	fsm.PolicySet: fsm.RingAdministration, fsm.Restored: fsm.RingAdministration, fsm.Recorded: fsm.RingAdministration,
	fsm.AccessChanged: fsm.RingAdministration, fsm.BreakGlass: fsm.RingAdministration,
	fsm.Sealed: fsm.RingRefusals, "purged": fsm.RingRefusals,
}

// If this fails, nodes of different releases drop different events from the evidence log.
func TestEventsKeepTheirRings(t *testing.T) {
	check := func(t rapid.TB, d *fsm.Decision) {
		want, released := releasedRings[d.Code]
		if d.Outcome == fsm.OutcomeRefused {
			want, released = fsm.RingRefusals, true
		}
		if got := (&fsm.Event{Decision: d}).Ring(); released && got != want {
			t.Fatalf("%s of %s is in ring %d, want %d", d.Code, d.Op, got, want)
		}
	}
	for _, d := range []fsm.Decision{ // random histories have these rarely or never
		{Op: fsm.KindErase, Code: fsm.Erased},
		{Op: fsm.KindSetPolicy, Code: fsm.PolicySet},
		{Op: fsm.KindRestore, Code: fsm.Restored},
		{Op: fsm.KindRaise, Code: fsm.Recorded},
		{Op: fsm.KindSetMember, Code: fsm.Recorded},
		{Op: fsm.KindRemoveMember, Code: fsm.BreakGlass},
		{Op: fsm.KindFoundCluster, Code: fsm.AccessChanged},
		{Op: fsm.KindExpire, Code: fsm.AccessChanged},
		{Op: fsm.KindRequire, Code: "purged"},
		{Op: 255, Code: fsm.Sealed},
	} {
		check(t, &d)
	}
	seed.Check(t, func(t *rapid.T) {
		run(t, scripts().Draw(t, "history"), func(_ *history, _ entry, before, after *fsm.State, _ fsm.Decision) {
			for e := range after.Events(before.NewestEvent()) {
				check(t, e.Decision)
			}
		})
	})
}

// If this fails, a follower can't serve a client, or can make the leader commit what no right guards.
func TestForwarding(t *testing.T) {
	for _, op := range everyOp {
		want := factsOf(op).forwarding
		if len(fsm.Needs(op)) > 0 {
			want = fsm.Forwarded
		}
		if got := op.Kind().Forwarding(); got != want {
			t.Errorf("%s has rule %d, want %d", op.Kind(), got, want)
		}
	}
}

// If this fails, an operation changes keys that no schema checks. Name its write in its traits.
func TestWritesNamesEveryChange(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		run(t, scripts().Draw(t, "history"), func(_ *history, e entry, before, after *fsm.State, _ fsm.Decision) {
			if kind := e.c.Op.Kind(); kind == fsm.KindRestore || kind == fsm.KindKeepRecords { // no schema applies to these
				return
			}
			named := maps.Collect(fsm.Writes(e.c.Op))
			for changed := range after.Entries("", "") {
				if _, ok := named[changed.Key]; !ok && changed.Now.Revision > before.Revision() && !changed.Now.Leased {
					t.Fatalf("%s has changed %s, which Writes doesn't name", e.c.Op.Kind(), changed.Key)
				}
			}
		})
	})
}
