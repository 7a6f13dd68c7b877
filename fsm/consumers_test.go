package fsm_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	reportKey = wire.RolloutPrefix + "app/web/" + wire.ConsumerInfix + "1"
	turnLock  = wire.RolloutPrefix + "app/web/nginx/1"
)

var rolloutResources = []string{reportKey, "rollouts/app/", reportKey + "0", turnLock, "rollouts/app/web/@consumers/"}

// moveToRollouts makes some random acquires and releases meet the reports of consumers.
func (a *author) moveToRollouts(s *fsm.State, op fsm.Op, step choices) {
	more := sha256.Sum224(step)
	c := choices(more[:])
	resource := pick(&c, rolloutResources...)
	if c.of(2) == 0 {
		return
	}
	switch op := op.(type) {
	case *fsm.Release:
		op.Resource, op.LeaseID = resource, a.lease(s, resource, &c)
	case *fsm.Acquire:
		op.Resource, op.Slots, op.Put, op.Replace = resource, 0, nil, false
		if resource == reportKey {
			op.Mode, op.Put = fsm.ModeIssue, &fsm.Put{Key: resource}
		}
	}
}

func reportOf(key, lease string, waitMs int64) *fsm.Acquire {
	return &fsm.Acquire{
		Resource: key, Holder: "nginx", LeaseID: lease, TTLMs: 10_000, WaitMs: waitMs,
		Put: &fsm.Put{Key: key, Value: []byte("healthy")},
	}
}

func lockOfRollouts(waitMs int64) *fsm.Acquire {
	return &fsm.Acquire{Resource: "rollouts/app/", Holder: "operator", LeaseID: "operator", TTLMs: 10_000, WaitMs: waitMs}
}

// If this fails, nobody can pause the rollouts of a service while one of its instances runs.
func TestReportsBlockNoLock(t *testing.T) {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	report := w.do("report", reportOf(reportKey, "a", 0))
	w.is(w.do("again", reportOf(reportKey, "b", 5_000)), fsm.OutcomeWaiting, fsm.Waiting)

	w.is(w.do("pause", lockOfRollouts(0)), fsm.OutcomeApplied, fsm.Granted)
	if e := w.s.Entry(reportKey); !e.Now.Deleted {
		t.Errorf("the report is still there: %+v", e.Now)
	}
	w.is(w.put("late", reportKey, "late", report.Token), fsm.OutcomeRefused, fsm.StaleOwner)

	w.do("resume", &fsm.Release{Resource: "rollouts/app/", LeaseID: "operator"})
	w.has(reportKey, "healthy")
	w.lock(turnLock, "nginx", fsm.ModeIssue)
	w.is(w.do("during-a-turn", lockOfRollouts(0)), fsm.OutcomeRefused, fsm.LockHeld)
	w.has(reportKey, "healthy")
}

// If this fails, a stored log gives another state, or a waiter stays behind reports after the upgrade.
func TestReportsGiveWayFromLevel3(t *testing.T) {
	w := worldAtLevel2(t)
	w.do("report", reportOf(reportKey, "a", 0))
	w.is(w.do("pause", lockOfRollouts(5_000)), fsm.OutcomeWaiting, fsm.Waiting)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	w.is(w.s.WaitResult(fsm.Wait{Resource: "rollouts/app/", RequestID: "pause"}), fsm.OutcomeApplied, fsm.Granted)
}

// If this fails, a service that may hold one lock never gets a turn, or can fill the store with reports.
func TestReportsHaveTheirOwnLimit(t *testing.T) {
	for level, turn := range map[uint64]fsm.Code{fsm.Level2: fsm.LimitExceeded, fsm.Level3: fsm.Granted} {
		h := fsm.New().Header()
		h.Level, h.AccessControl = level, true
		b := fsm.NewBuilder(h)
		addPrincipals(b)
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld(t)
		w.s, w.as = s, "bob" // who may hold one lock
		w.is(w.do("report", reportOf(reportKey, "a", 0)), fsm.OutcomeApplied, fsm.Granted)
		if d := w.do("turn", &fsm.Acquire{Resource: turnLock, Holder: "nginx", LeaseID: "turn", TTLMs: 10_000}); d.Code != turn {
			t.Errorf("level %d: the turn gets %s, want %s", level, d.Code, turn)
		}
		if level < fsm.Level3 {
			continue
		}
		for i := 1; i < fsm.DefaultPrincipalLocks; i++ {
			w.is(w.do("report", reportOf(fmt.Sprint(reportKey, i), "a", 0)), fsm.OutcomeApplied, fsm.Granted)
		}
		w.is(w.do("report", reportOf(reportKey+"x", "a", 0)), fsm.OutcomeRefused, fsm.LimitExceeded)
	}
}
