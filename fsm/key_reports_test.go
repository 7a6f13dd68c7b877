package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

const reportKey = "rollouts/app/@consumers/web-1"

// worldWithReport returns a store in which the principal web has written reportKey, with the decision on that.
func worldWithReport(t *testing.T, level uint64) (*world, fsm.Decision) {
	access := fsm.ChangeAccess{Control: fsm.SwitchOn, Principals: []fsm.Principal{
		{Name: "root", Grants: []fsm.Grant{{Rights: fsm.AllRights}}},
		{Name: "lead", Grants: []fsm.Grant{{Prefix: "app/", Rights: fsm.RightRollout | fsm.RightAdmin}}},
		{Name: "web", Grants: []fsm.Grant{{Prefix: "app/", Rights: fsm.RightRollout}}},
		{Name: "other", Grants: []fsm.Grant{{Prefix: "app/", Rights: fsm.RightRollout}}},
		{Name: "wide", Grants: []fsm.Grant{{Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}},
	}}
	for _, p := range access.Principals {
		access.Credentials = append(access.Credentials, fsm.Credential{ID: "of-" + p.Name, Principal: p.Name})
	}
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: level})
	w.is(w.do("", &fsm.FoundCluster{ClusterID: "c", Access: access}), fsm.OutcomeApplied, fsm.Recorded)
	w.as = "web"
	d := w.do("report", putWithTTL(reportKey, "trying", "of-web"))
	w.is(d, fsm.OutcomeApplied, fsm.Granted)
	return w, d
}

// changesOfReport returns each request with which a caller without its token can change or freeze reportKey.
func changesOfReport() map[string]fsm.Op {
	put := &fsm.Put{Key: reportKey, Value: []byte("healthy")}
	return map[string]fsm.Op{
		"put with a TTL":  putWithTTL(reportKey, "healthy", "new"),
		"the same value":  putWithTTL(reportKey, "trying", "new"),
		"put":             put,
		"delete":          &fsm.Delete{Key: reportKey},
		"transaction":     &fsm.Txn{Resource: reportKey, Ops: []fsm.Op{put}},
		"rollback":        &fsm.Txn{Resource: reportKey, Ops: []fsm.Op{&fsm.Delete{Key: reportKey}}, Rollback: true},
		"lock":            &fsm.Acquire{Resource: reportKey, Holder: "B", LeaseID: "new", TTLMs: 9_000},
		"lock with a key": &fsm.Acquire{Resource: reportKey, Holder: "B", LeaseID: "new", TTLMs: 9_000, Put: put},
	}
}

// If this fails, one service can speak for the canary of another, and so give an untested value to all instances.
func TestReportBelongsToItsPrincipal(t *testing.T) {
	cases := []struct {
		level  uint64
		caller string
		want   fsm.Outcome
	}{
		{fsm.Level8, "other", fsm.OutcomeRefused},
		{fsm.Level8, "wide", fsm.OutcomeRefused},
		{fsm.Level8, "web", fsm.OutcomeApplied},
		{fsm.Level8, "lead", fsm.OutcomeApplied},
		{fsm.Level8, "root", fsm.OutcomeApplied},
		{fsm.Level7, "other", fsm.OutcomeApplied},
	}
	for _, c := range cases {
		for name, op := range changesOfReport() {
			w, _ := worldWithReport(t, c.level)
			w.as = c.caller
			if d := w.do("change", op); d.Outcome != c.want {
				t.Errorf("level %d, %s by %s: got %s %q, want %s", c.level, name, c.caller, d.Outcome, d.Code, c.want)
			}
		}
	}
}

// If this fails, the lock of a prefix is a way around the owner of a report.
func TestReportUnderLockOfPrefix(t *testing.T) {
	w, _ := worldWithReport(t, fsm.Level8)
	w.as = "wide"
	withKey := &fsm.Acquire{Resource: "rollouts/", Holder: "B", LeaseID: "l", TTLMs: 9_000, Put: &fsm.Put{Key: reportKey}}
	w.is(w.do("key", withKey), fsm.OutcomeRefused, fsm.Forbidden)

	token := w.lock("rollouts/", "B", fsm.ModeIssue).Token
	ops := []fsm.Op{&fsm.Put{Key: "rollouts/app/note"}, &fsm.Delete{Key: reportKey}}
	d := w.do("all", &fsm.Txn{Resource: "rollouts/", Tokens: []uint64{token}, Ops: ops})
	w.is(d, fsm.OutcomeRefused, fsm.Forbidden)
	if d.Key != reportKey || d.FailedOp != 1 {
		t.Errorf("the refusal names %q in operation %d, want the report in operation 1", d.Key, d.FailedOp)
	}
	check := &fsm.Check{Key: reportKey, If: fsm.Condition{Exists: true}}
	w.is(w.do("check", &fsm.Txn{Resource: "rollouts/", Ops: []fsm.Op{check}}), fsm.OutcomeApplied, fsm.Committed)
}

// If this fails, a principal that began to wait before a report was written can lock it, and so freeze it.
func TestWaiterGetsNoLockOfReport(t *testing.T) {
	const key = "rollouts/app/@consumers/web-2"
	w, _ := worldWithReport(t, fsm.Level8)
	blocker := w.lock(reportKey, "A", fsm.ModeIssue)
	wait := func(principal, resource string, waitMs int64) {
		w.as = principal
		op := &fsm.Acquire{Resource: resource, Holder: principal, LeaseID: principal, Node: "n1", TTLMs: 9_000, WaitMs: waitMs}
		w.is(w.do("wait", op), fsm.OutcomeWaiting, fsm.Waiting)
	}
	wait("wide", "rollouts/", 1_000)
	wait("other", key, 9_000)
	w.as = "web"
	w.is(w.do("second", putWithTTL(key, "trying", "second")), fsm.OutcomeApplied, fsm.Granted)
	w.sleep(1_000)
	w.is(w.do("release", &fsm.Release{Resource: reportKey, LeaseID: blocker.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	w.is(w.do("next", putWithTTL(key, "healthy", "next")), fsm.OutcomeApplied, fsm.Granted)
}

// If this fails, a service that moves to another principal can't report under the names that it had.
func TestReportIsFreeAfterItsEnd(t *testing.T) {
	change := func(op *fsm.ChangeAccess) func(*world) {
		return func(w *world) {
			w.as = "root"
			if d := w.do("end", op); d.Outcome != fsm.OutcomeApplied {
				w.t.Fatalf("the change of access was refused: %+v", d)
			}
		}
	}
	ends := map[string]func(*world){
		"expired":  func(w *world) { w.sleep(2_000) },
		"released": func(w *world) { w.do("end", &fsm.Release{Resource: reportKey, LeaseID: "of-web"}) },
		"disabled": change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "web", Disabled: true}}}),
		"removed":  change(&fsm.ChangeAccess{RemovePrincipals: []string{"web"}}),
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			w, _ := worldWithReport(t, fsm.Level8)
			end(w)
			w.as = "other"
			w.is(w.do("moved", putWithTTL(reportKey, "healthy", "of-other")), fsm.OutcomeApplied, fsm.Granted)
		})
	}
}

// If this fails, finalizing an upgrade silences the running consumers, or leaves their reports open to others.
func TestReportFromBeforeLevel8(t *testing.T) {
	w, report := worldWithReport(t, fsm.Level7)
	w.as = "root"
	w.is(w.do("", &fsm.Raise{Level: fsm.Level8}), fsm.OutcomeApplied, fsm.Recorded)
	w.as = "other"
	w.is(w.do("forged", putWithTTL(reportKey, "healthy", "new")), fsm.OutcomeRefused, fsm.Forbidden)
	w.as = "web"
	w.is(w.do("renew", &fsm.Renew{Resource: reportKey, LeaseID: report.LeaseID}), fsm.OutcomeApplied, fsm.Renewed)
	w.is(w.do("stop", &fsm.Delete{Key: reportKey, Token: report.Token}), fsm.OutcomeApplied, fsm.Deleted)
}
