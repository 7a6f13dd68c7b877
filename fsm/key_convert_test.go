package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, servers that have registered before an upgrade block every change of their tree, or drop
// off their list.
func TestLocksOfTTLsConvert(t *testing.T) {
	w := newLevel2(t, "c")
	leases := []fsm.Decision{
		w.beat("web/a", "up"), w.beat("web/b", "up"),
		w.next(&fsm.Acquire{Resource: "leader", Holder: "h", LeaseID: "l", TTLMs: 2_000, Put: &fsm.Put{Key: "leader"}}),
	}
	renewAll := func() {
		w.sleep(1_000)
		for _, l := range leases {
			w.is(w.next(&fsm.Renew{Resource: l.Resource, LeaseID: l.LeaseID}), fsm.OutcomeApplied, fsm.Renewed)
		}
	}
	registered := w.s.Revision()
	w.do("", &fsm.Raise{Level: fsm.Level3})
	renewAll()
	w.is(w.do("apply", patientAcquire("web/")), fsm.OutcomeWaiting, fsm.Waiting)

	w.do("", &fsm.Raise{Level: fsm.Level4})
	w.s = reread(t, w.s)
	renewAll()
	w.is(w.do("apply", patientAcquire("web/")), fsm.OutcomeReplayed, fsm.Granted)
	w.is(w.next(patientAcquire("leader")), fsm.OutcomeWaiting, fsm.Waiting)
	renewAll()
	w.knowsChanges("web/", registered, 0)
}

// If this fails, an upgrade takes its key from a program, lets a late writer in, or keeps a key for ever.
func TestConvertedKeyKeepsItsTerms(t *testing.T) {
	for name, end := range map[string]func(*world){
		"expiry":  func(w *world) { w.pass(1) },
		"release": func(w *world) { w.next(&fsm.Release{Resource: "web/a", LeaseID: "l"}) },
		"revoke":  func(w *world) { w.next(&fsm.Revoke{Resource: "web/a"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newLevel2(t, "c")
			lapsed := w.lock("web/", "slow", fsm.ModeIssue).Token
			w.pass(10_000)
			token := w.do("put", putWithTTL("web/a", "up", "l")).Token
			write := func(n uint64) fsm.Decision {
				return w.do("", &fsm.Put{Key: "web/a", Value: fmt.Append(nil, n), Token: token, Sequence: n})
			}
			write(1)

			w.do("", &fsm.Raise{Level: fsm.Level4})
			w.next(&fsm.Renew{Resource: "web/a", LeaseID: "l", TTLMs: 2 * fsm.ReleasedFenceMs})
			if c := w.s.Counts(); c.Locks != 0 || c.Lifetimes != 1 {
				t.Fatalf("after the renewal, the store has %+v", c)
			}
			if d := w.do("put", putWithTTL("web/a", "up", "other")); d.LeaseID != "l" {
				t.Errorf("a resend gets %+v", d)
			}
			w.pass(2*fsm.ReleasedFenceMs - 1)
			w.is(write(1), fsm.OutcomeReplayed, fsm.Written)
			w.is(write(2), fsm.OutcomeApplied, fsm.Written)
			end(w)
			w.has("web/a", "")
			w.is(write(3), fsm.OutcomeRefused, fsm.TokenRetired)
			w.is(w.put("late", "web/a", "late", lapsed), fsm.OutcomeRefused, fsm.StaleOwner)
		})
	}
}
