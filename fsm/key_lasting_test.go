package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// worldWithResult returns a store in which a holder has left jobs/0/result under a Require.
func worldWithResult(t *testing.T, level uint64) *world {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: level})
	w.is(w.do("require", &fsm.Require{Resource: "jobs/"}), fsm.OutcomeApplied, fsm.Required)
	lock := w.lock("jobs/", "A", fsm.ModeIssue)
	w.is(w.put("result", "jobs/0/result", "good", lock.Token), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do("release", &fsm.Release{Resource: "jobs/", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	return w
}

// expiringPuts returns each kind of acquire that writes a value under jobs/0/ that will expire.
func expiringPuts(key string, condition fsm.Condition) map[string]*fsm.Acquire {
	put := &fsm.Put{Key: key, Value: []byte("late"), If: condition}
	all := map[string]*fsm.Acquire{
		"put with a TTL":          {Resource: key, Put: put, Replace: true},
		"key of a lease":          {Resource: key, Put: put},
		"key of a prefix's lease": {Resource: "jobs/", Put: put},
	}
	if condition == (fsm.Condition{}) {
		all["key of a slot"] = &fsm.Acquire{Resource: "jobs/", Slots: 2, Put: put}
	}
	for _, op := range all {
		op.Holder, op.LeaseID, op.TTLMs = "B", "late", 2_000
	}
	return all
}

// If this fails, a caller without a token destroys a result that only a holder may change.
func TestLastingValueDoesNotExpire(t *testing.T) {
	cases := map[string]struct {
		level     uint64
		key       string
		condition fsm.Condition
		want      fsm.Code
		left      string
	}{
		"the result":           {fsm.Level8, "jobs/0/result", fsm.Condition{}, fsm.TokenRequired, "good"},
		"only if it exists":    {fsm.Level8, "jobs/0/result", fsm.Condition{Exists: true}, fsm.TokenRequired, "good"},
		"only if it is absent": {fsm.Level8, "jobs/0/result", fsm.Condition{Absent: true}, fsm.RevisionMismatch, "good"},
		"a heartbeat":          {fsm.Level8, "jobs/0/alive", fsm.Condition{}, fsm.Granted, "good"},
		"the old rule":         {fsm.Level7, "jobs/0/result", fsm.Condition{}, fsm.Granted, ""},
	}
	for name, c := range cases {
		for route, op := range expiringPuts(c.key, c.condition) {
			w := worldWithResult(t, c.level)
			if d := w.do("late", op); d.Code != c.want {
				t.Errorf("%s, %s: got %q, want %q", name, route, d.Code, c.want)
			}
			w.sleep(2_000)
			w.do("", &fsm.Tick{})
			if got := w.value("jobs/0/result"); got != c.left {
				t.Errorf("%s, %s: the result is %q, want %q", name, route, got, c.left)
			}
		}
	}
}

// If this fails, a waiter replaces the result that the holder before it has written meanwhile.
func TestWaiterLeavesLastingValue(t *testing.T) {
	w := worldWithResult(t, fsm.Level8)
	lock := w.lock("jobs/", "A", fsm.ModeIssue)
	standby := &fsm.Acquire{Resource: "jobs/", Holder: "B", LeaseID: "b", Node: "n1", TTLMs: 2_000, WaitMs: 9_000, Put: &fsm.Put{Key: "jobs/next"}}
	w.is(w.do("wait", standby), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(w.put("next", "jobs/next", "good", lock.Token), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do("done", &fsm.Release{Resource: "jobs/", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.is(w.do("confirm", &fsm.Renew{Resource: "jobs/", LeaseID: "b"}), fsm.OutcomeRefused, fsm.NotHolder)
	w.is(*w.s.RefusesValue(fsm.Request{}, standby), fsm.OutcomeRefused, fsm.TokenRequired)
}

// If this fails, locks require stops heartbeats, or a key can never get a TTL again.
func TestHeartbeatsUnderRequire(t *testing.T) {
	w := worldWithResult(t, fsm.Level8)
	lock := w.lock("jobs/", "A", fsm.ModeIssue)
	w.is(w.do("delete", &fsm.Delete{Key: "jobs/0/result", Token: lock.Token}), fsm.OutcomeApplied, fsm.Deleted)
	w.is(w.do("done", &fsm.Release{Resource: "jobs/", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	for _, beat := range []struct{ id, value string }{{"first", "1"}, {"same", "1"}, {"new", "2"}} {
		w.is(w.do(beat.id, putWithTTL("jobs/0/result", beat.value, beat.id)), fsm.OutcomeApplied, fsm.Granted)
	}
}
