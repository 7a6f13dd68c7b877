package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func newSiteForUndo(t *testing.T) *site {
	s := newSiteAtLevel2(t)
	s.node.do(t, &fsm.Raise{Level: fsm.Level3})
	return s
}

// commitInParts gives a value to 4,200 keys, as one change in two parts. It returns the last revision.
func (s *site) commitInParts(value string) (revision uint64) {
	s.t.Helper()
	for part := range 2 {
		var changes strings.Builder
		for i := range 2100 {
			fmt.Fprintf(&changes, "%d/%d=%s ", part, i, value)
		}
		revision = s.commit(changes.String(), "Change-Id: "+value)
	}
	return revision
}

// countValues returns how many keys under app/ have each value.
func (s *site) countValues() map[string]int {
	counts := map[string]int{}
	for e := range s.node.state.TreeEntries("app/") {
		counts[string(e.Now.Data)]++
	}
	return counts
}

func (s *site) undo(headers ...string) *answer {
	return s.do("POST", "/v1/rollback/app/", `{}`, headers...)
}

func (s *site) usage() fsm.Usage { return slices.Collect(s.node.state.Policies())[0].Usage }

// If this fails, a rollback reports success, and leaves a part of the bad values.
func TestUndoOfChangeInParts(t *testing.T) {
	s := newSiteForUndo(t)
	good := s.commitInParts("good")
	s.commitInParts("bad")
	s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body).is(200, wire.Applied)
	page, _ := s.changes()
	last := page.Changes[0]
	equal(t, "changes, parts, keys and first revision", []int{2, 2, 4200, int(good + 1)}, []int{len(page.Changes), last.Parts, len(last.Keys), int(last.FirstRevision)})

	// What the last part can't do stops the first.
	s.do("PUT", "/v1/kv/_schema/app/1/999", `{"const":"bad"}`).is(201, wire.Applied)
	s.undo().fails(wire.CodeSchemaViolation)
	s.do("DELETE", "/v1/kv/_schema/app/1/999", "").is(200, wire.Applied)
	body := fmt.Sprintf(`{"tokens":[%d]}`, s.acquire("app/1/999", "w").Token)
	s.undo().fails(wire.CodeTokenRequired)
	equal(t, "values after the refusals", map[string]int{"bad": 4200}, s.countValues())

	done := decode[wire.Committed](s.do("POST", "/v1/rollback/app/", body, "Idempotency-Key: r").is(200, wire.Applied))
	equal(t, "versions", 4200, len(done.Versions))
	s.do("POST", "/v1/rollback/app/", body, "Idempotency-Key: r").is(200, wire.Replayed)
	s.do("POST", "/v1/rollback/app/", body).fails(wire.CodeInvalidRequest)
	equal(t, "values", map[string]int{"good": 4200}, s.countValues())
}

// If this fails, a rollback that has stopped halfway looks refused, can't be finished, or undoes itself.
func TestUndoIsResumed(t *testing.T) {
	for _, id := range []string{"first", "another"} {
		s := newSiteForUndo(t)
		s.commitInParts("old")
		s.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxBytes: s.node.state.Counts().Bytes + 50_000}) // so keys keep only one earlier value
		seen := s.commitInParts("bad")
		send := func(id string, token uint64) *answer {
			return s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"tokens":[%d],"ifUnchangedSince":%d}`, token, seen), "Idempotency-Key: "+id)
		}
		token := s.acquire("app/", "w").Token
		s.node.beforeNext(func() {})
		s.node.beforeNext(func() { s.node.do(t, &fsm.Revoke{Resource: "app/"}) })
		for range 2 {
			stopped := decode[wire.Problem](send("first", token))
			equal(t, "code and outcome", "stale_owner unknown", fmt.Sprint(stopped.Code, " ", stopped.Outcome))
		}
		equal(t, "values in between", map[string]int{"old": 4000, "bad": 200}, s.countValues())
		equal(t, "resumes", true, decode[wire.RollbackPlan](s.do("POST", "/v1/rollback/app/?dry-run", `{}`)).Resumes)
		send(id, s.acquire("app/", "next").Token).is(200, wire.Applied)
		equal(t, "values", map[string]int{"old": 4200}, s.countValues())
	}
}

// If this fails, the later part of a rollback overwrites a hotfix.
func TestUndoStopsAtHotfix(t *testing.T) {
	s := newSiteForUndo(t)
	s.commitInParts("bad")
	s.node.beforeNext(func() {})
	s.node.beforeNext(func() { s.node.do(t, &fsm.Put{Key: "app/1/999", Value: []byte("hot")}) })
	for range 2 {
		equal(t, "outcome", wire.Unknown, decode[wire.Problem](s.undo("Idempotency-Key: r")).Outcome)
	}
	equal(t, "values", map[string]int{"bad": 199, "hot": 1}, s.countValues())
}

// If this fails, a rollback takes the last parts of a change for all of it.
func TestUndoNeedsAllParts(t *testing.T) {
	s := newSiteForUndo(t)
	s.commit("big/a=1", "Change-Id: c")
	s.commit("other=1")
	s.commit("big/b=1", "Change-Id: c")
	s.undo().fails(wire.CodeInvalidRequest)
	s.do("POST", "/v1/rollback/app/big/", `{}`).is(200, wire.Applied)
	equal(t, "tree", "other=1", s.tree())

	s = newSiteForUndo(t)
	settings := s.node.state.Settings()
	settings.MaxSize = 1 << 20 // an eighth is for deleted keys, so the first one is forgotten
	s.node.do(t, &fsm.Configure{Settings: settings})
	s.commit("a=" + strings.Repeat("v", 200_000) + " b=1")
	s.commit("-a", "Change-Id: c")
	s.commit("-b", "Change-Id: c")
	s.undo().fails(wire.CodeCompacted)
}

// If this fails, the log gets entries that the nodes of 0.3.0 can't read.
func TestUndoInPartsNeedsLevel3(t *testing.T) {
	s := newSiteAtLevel2(t)
	to := fmt.Sprintf(`{"to":%d}`, s.commit("a=1"))
	s.commitInParts("bad")
	page, _ := s.changes()
	equal(t, "changes", 3, len(page.Changes))
	s.do("POST", "/v1/rollback/app/?dry-run", to).fails(wire.CodeClusterConflict)
	s.node.do(t, &fsm.Raise{Level: fsm.Level3})
	s.do("POST", "/v1/rollback/app/", to).is(200, wire.Applied)
	equal(t, "tree", "a=1", s.tree())
}

// If this fails, a quota accepts a change and then refuses its rollback, or has dropped the old values.
func TestUndoFitsQuota(t *testing.T) {
	old := strings.Repeat("o", 1000)
	for _, retentionMs := range []int64{0, 3_600_000} {
		for _, change := range []string{"a=1", "-a -b", "-a c=1", "a=" + strings.Repeat("n", 1000)} {
			s := newSiteForUndo(t)
			s.node.do(t, &fsm.SetPolicy{Prefix: "app/", RetentionMs: retentionMs, MaxKeys: 2})
			s.commit("a=" + old + " b=" + old)
			before := s.tree()
			fill := func() {
				s.node.do(t, &fsm.SetPolicy{Prefix: "app/", RetentionMs: retentionMs, MaxKeys: 2, MaxBytes: max(1, s.usage().Bytes)})
			}
			if retentionMs == 0 {
				fill()
			}
			s.commit(change)
			fill()
			s.undo("Change-Reason: "+strings.Repeat("r", 200)).is(200, wire.Applied)
			equal(t, "tree", before, s.tree())
		}
	}
}

// If this fails, rollbacks or spare values let a team outgrow its quota without end.
func TestUndoIsBounded(t *testing.T) {
	const quota = 10_000
	value := strings.Repeat("v", 4000)
	s := newSiteForUndo(t)
	s.node.do(t, &fsm.SetPolicy{Prefix: "app/", RetentionMs: 3_600_000, MaxBytes: quota})
	s.commit("a=" + value)
	s.commit("a=x" + value)
	s.do("POST", "/v1/txn", `{"resource":"app/","rollback":true,"ops":[{"op":"put","key":"app/a","value":"new`+value+`"}]}`).fails(wire.CodeLimitExceeded)
	for s.commit("-a"); s.usage().Bytes < 4*quota; s.commit("-a") {
		s.undo().is(200, wire.Applied)
	}
	s.undo().fails(wire.CodeLimitExceeded)

	s = newSiteForUndo(t)
	s.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxBytes: quota})
	for i := range 8 { // each key fills the quota, and then shrinks
		s.commit(fmt.Sprintf("%d=%s", i, strings.Repeat("v", quota-400-int(s.usage().Bytes))))
		s.commit(fmt.Sprintf("%d=1", i))
	}
	if spare := s.usage().SpareBytes; spare < quota || spare > 2*quota {
		t.Errorf("spare values take %d bytes under a quota of %d", spare, quota)
	}
}

// If this fails, each part of a change passes its dry run, and their sum is refused halfway.
func TestTrialAddsUpParts(t *testing.T) {
	s := newSiteForUndo(t)
	s.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxBytes: 1000})
	send := func(query, trial string) *answer {
		return s.do("POST", "/v1/txn"+query, `{"resource":"app/","ops":[{"op":"put","key":"app/a","value":"1"}],"trial":`+trial+`}`)
	}
	send("", `{}`).fails(wire.CodeInvalidRequest)
	send("?dry-run", `{"extraBytes":-1}`).fails(wire.CodeInvalidRequest)
	for trial, limit := range map[string]string{`{"quotas":{"app/":{"keys":1,"bytes":900}}}`: fsm.LimitQuotaBytes, `{"storeBytes":1073741800}`: fsm.LimitSize} {
		equal(t, "limit", limit, decode[wire.Refusals](send("?dry-run", trial)).Refusals[0].Limit)
	}
	predicted := decode[wire.Refusals](send("?dry-run", `{"extraBytes":3}`)).Trial
	s.commit("a=1", "Idempotency-Key: abc")
	equal(t, "growth", wire.Growth{Keys: 1, Bytes: s.usage().Bytes}, predicted.Quotas["app/"])
}
