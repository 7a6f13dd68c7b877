package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// commit applies "key=value" and "-key" under app/ in one transaction, and returns its revision.
func (s *site) commit(changes string, headers ...string) uint64 {
	s.t.Helper()
	var ops []string
	for change := range strings.FieldsSeq(changes) {
		if key, value, isPut := strings.Cut(change, "="); isPut {
			ops = append(ops, fmt.Sprintf(`{"op":"put","key":"app/%s","value":%q}`, key, value))
		} else {
			ops = append(ops, fmt.Sprintf(`{"op":"delete","key":"app/%s"}`, key[1:]))
		}
	}
	body := `{"resource":"app/","ops":[` + strings.Join(ops, ",") + `]}`
	return decode[wire.Committed](s.do("POST", "/v1/txn", body, headers...).is(200, wire.Applied)).Revision
}

// tree returns the keys under app/ in the form of commit.
func (s *site) tree(query ...any) string {
	s.t.Helper()
	var all []string
	for _, k := range decode[wire.List](s.do("GET", "/v1/kv?prefix=app/&values"+fmt.Sprint(query...), "").is(200, "")).Keys {
		all = append(all, strings.TrimPrefix(k.Key, "app/")+"="+*k.Value.Value)
	}
	return strings.Join(all, " ")
}

// changes returns a page of the history of app/, and a line for each change.
func (s *site) changes(query ...any) (page wire.Changes, lines []string) {
	s.t.Helper()
	page = decode[wire.Changes](s.do("GET", "/v1/history?prefix=app/"+fmt.Sprint(query...), "").is(200, ""))
	for _, c := range page.Changes {
		line := c.Reason + ":"
		for _, k := range c.Keys {
			line += " " + k.Action + " " + strings.TrimPrefix(k.Key, "app/")
		}
		lines = append(lines, line)
	}
	return page, lines
}

// If this fails, nobody can find out what changed yesterday.
func TestHistoryOfTree(t *testing.T) {
	s := newSite(t)
	first := s.commit("a=1 b=1", "Change-Reason: one")
	s.do("PUT", "/v1/kv/other", "x")
	second := s.commit("a=2 -b c=1", "Change-Reason: two")
	s.commit("b=1", "Change-Reason: three")

	page, lines := s.changes("&limit=2")
	equal(t, "first page", []string{"three: add b", "two: update a delete b add c"}, lines)
	equal(t, "complete", true, page.Complete)
	page, lines = s.changes("&before=", page.Next)
	equal(t, "second page", []string{"one: add a add b"}, lines)
	equal(t, "next of the last page", 0, page.Next)
	_, lines = s.changes("&after=", second)
	equal(t, "after a revision", []string{"three: add b"}, lines)
	_, lines = s.changes("&since=2200-01-01T00:00:00Z")
	equal(t, "since a later time", nil, lines)
	s.do("GET", "/v1/history?since=yesterday", "").fails(wire.CodeInvalidRequest)

	equal(t, "the past", "a=2 c=1", s.tree("&revision=", second))
	equal(t, "a version", "1", s.do("GET", "/v1/kv/app/a?version=1", "").is(200, "").body)
	s.do("GET", "/v1/kv/app/a?version=3", "").fails(wire.CodeKeyNotFound)
	s.do("GET", "/v1/kv/app/b?version=2", "").fails(wire.CodeKeyNotFound)

	query := fmt.Sprint("/v1/diff?prefix=app/&values&limit=1&from=", first)
	diff := decode[wire.Diff](s.do("GET", query, "").is(200, ""))
	equal(t, "first difference", "app/a update 1 2", strings.Join([]string{diff.Keys[0].Key, diff.Keys[0].Action, *diff.Keys[0].Old.Value.Value, *diff.Keys[0].New.Value.Value}, " "))
	diff = decode[wire.Diff](s.do("GET", query+"&after="+diff.Next, "").is(200, ""))
	equal(t, "last difference", "app/c add ", diff.Keys[0].Key+" "+diff.Keys[0].Action+" "+diff.Next) // b is as it was
}

// If this fails, a part of the past is shown or restored as if it were all of it.
func TestIncompletePast(t *testing.T) {
	s := newSite(t)
	first := s.commit("a=0 b=0 c=0")
	for i := range s.node.state.Settings().History + 1 {
		s.commit(fmt.Sprintf("a=x%d b=x%d", i, i))
	}
	before := s.tree()
	page, _ := s.changes()
	equal(t, "complete from", first+1, page.CompleteFrom)
	equal(t, "complete", false, page.Complete)
	equal(t, "oldest change is partial", true, page.Changes[len(page.Changes)-1].Partial)
	page, _ = s.changes("&after=", first+1)
	equal(t, "complete after that", true, page.Complete)
	gone := []string{"app/a", "app/b"}
	equal(t, "keys of the diff", gone, s.do("GET", fmt.Sprint("/v1/diff?prefix=app/&from=", first), "").fails(wire.CodeCompacted).Keys)
	equal(t, "keys of the rollback", gone, s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"to":%d}`, first)).fails(wire.CodeCompacted).Keys)
	s.do("GET", "/v1/kv/app/a?version=1", "").fails(wire.CodeCompacted)
	equal(t, "tree", before, s.tree())
}

// If this fails, a bad change can't be undone, or a retry undoes the rollback itself.
func TestRollback(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.do("POST", "/v1/rollback/app/", `{}`).fails(wire.CodeKeyNotFound)
	s.do("POST", "/v1/rollback/app", `{}`).fails(wire.CodeInvalidRequest)
	good := s.commit("a=1 b=1 same=1")
	s.commit("a=2 -b c=1 same=1")

	plan := decode[wire.RollbackPlan](s.do("POST", "/v1/rollback/app/?dry-run", `{}`))
	equal(t, "plan", []int{int(good), 3, 0}, []int{int(plan.To), len(plan.Keys), len(plan.Refusals)})
	done := decode[wire.Committed](s.do("POST", "/v1/rollback/app/", `{}`, "Idempotency-Key: r").is(200, wire.Applied))
	again := decode[wire.Committed](s.do("POST", "/v1/rollback/app/", `{}`, "Idempotency-Key: r").is(200, wire.Replayed))
	equal(t, "revision of the resend", done.Revision, again.Revision)
	equal(t, "tree", "a=1 b=1 same=1", s.tree())
	_, lines := s.changes("&limit=1")
	equal(t, "change", []string{fmt.Sprintf("rollback to revision %d: update a add b delete c", good)}, lines)
	s.do("POST", "/v1/rollback/app/", `{"to":0}`, "Idempotency-Key: r").fails(wire.CodeRequestMismatch)

	// A rollback that had nothing to do must not do anything when it arrives again.
	back := fmt.Sprintf(`{"to":%d}`, good)
	s.do("POST", "/v1/rollback/app/", back, "Idempotency-Key: idle").is(200, wire.Applied)
	hotfix := s.commit("new=1")
	s.do("POST", "/v1/rollback/app/", back, "Idempotency-Key: idle").is(200, wire.Replayed)
	refusal := s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"to":%d,"ifUnchangedSince":%d}`, good, done.Revision)).fails(wire.CodeRevisionMismatch)
	equal(t, "newest change", hotfix, *refusal.Current)

	s.do("PUT", "/v1/kv/_schema/app/a", `{"type":"integer","minimum":2}`).is(201, wire.Applied)
	s.commit("a=5")
	s.do("POST", "/v1/rollback/app/", `{}`).fails(wire.CodeSchemaViolation)
	equal(t, "tree after the refusals", "a=5 b=1 new=1 same=1", s.tree())
}

// If this fails, a mistyped revision deletes a tree, or the first change of a tree can't be undone.
func TestRollbackToEmptyTree(t *testing.T) {
	s := newSiteAtLevel3(t)
	to := func(revision uint64) string { return fmt.Sprintf(`{"to":%d}`, revision) }
	s.acquire("app/w", "w", `,"key":"app/w","value":"up"`)
	early := s.node.state.Revision()
	s.do("PUT", "/v1/kv/other", "1")
	first := s.commit("a=1 b=1")
	for _, query := range []string{"", "?dry-run"} {
		equal(t, "field", "to", s.do("POST", "/v1/rollback/app/"+query, to(early)).fails(wire.CodeInvalidRequest).Field)
	}
	equal(t, "tree after the refusals", "a=1 b=1 w=up", s.tree())
	s.do("POST", "/v1/rollback/app/?dry-run", to(first-1)).is(200, wire.NotApplied)

	s.commit("c=1")
	s.commit("d=1")
	s.do("POST", "/v1/rollback/app/", to(first-1)).fails(wire.CodeInvalidRequest)
	s.do("POST", "/v1/rollback/app/", to(first)).is(200, wire.Applied) // it only deletes, but some keys stay

	s.do("PUT", "/v1/kv/"+rollouts.RecordKey("app/"), string((&records.Record{StoredPhase: wire.PhaseRolling, Previous: early, Keys: 2}).Encode()))
	s.do("POST", "/v1/rollback/app/", to(early-1)).fails(wire.CodeInvalidRequest)
	s.do("POST", "/v1/rollback/app/", to(early)).is(200, wire.Applied)
	equal(t, "tree after the undo of its first rollout", "w=up", s.tree())
}

// If this fails, a script that runs again undoes a rollback, because that had its own reason.
func TestHistoryMarksRollbacks(t *testing.T) {
	s := newSiteAtLevel2(t)
	good := s.commit("a=1")
	s.commit("a=2")
	s.do("POST", "/v1/rollback/app/", `{}`, "Change-Reason: "+strings.Repeat("x", fsm.MaxReasonBytes)).fails(wire.CodeInvalidRequest)
	s.do("POST", "/v1/rollback/app/", `{}`, "Change-Reason: oops").is(200, wire.Applied)
	page, _ := s.changes()
	equal(t, "reason", fmt.Sprintf("rollback to revision %d: oops", good), page.Changes[0].Reason)
	equal(t, "marks", []bool{true, false}, []bool{page.Changes[0].Rollback, page.Changes[1].Rollback})
}

// If this fails, a reason that somebody chose blocks the rollback of a change, or a rollback from before an
// upgrade is no longer known as one.
func TestReasonMakesNoRollback(t *testing.T) {
	s := newSiteAtLevel2(t)
	const reason = "Change-Reason: rollback to revision 5 of the chart"
	s.commit("a=1")
	s.commit("a=2")
	s.do("POST", "/v1/rollback/app/", `{}`).is(200, wire.Applied)
	s.node.do(t, &fsm.Raise{Level: fsm.Level3})
	s.commit("a=3", reason)
	s.do("POST", "/v1/rollback/app/", `{}`).is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/b", "1", reason).is(201, wire.Applied)
	for _, phase := range []string{wire.PhaseRolling, wire.PhaseRolledBack} {
		s.do("POST", "/v1/txn", fmt.Sprintf(`{"resource":"app/","ops":[{"op":"put","key":"app/b","value":%q},{"op":"put","key":%q,"value":%q}]}`,
			phase, rollouts.RecordKey("app/"), (&records.Record{StoredPhase: phase}).Encode())).is(200, wire.Applied)
	}

	page, _ := s.changes()
	var marks []bool
	for _, change := range slices.Backward(page.Changes) {
		marks = append(marks, change.Rollback)
	}
	equal(t, "marks, the oldest first", []bool{false, false, true, false, true, false, false, true}, marks)
}

// If this fails, a rollback says that the tree is as it was, although a key has appeared meanwhile.
func TestRollbackRacesWithNewKey(t *testing.T) {
	s := newSite(t)
	s.commit("a=1")
	s.commit("a=2")
	s.node.beforeNext(func() { s.node.do(t, &fsm.Put{Key: "app/new", Value: []byte("1")}) })
	s.do("POST", "/v1/rollback/app/", `{}`).fails(wire.CodeRevisionMismatch)
	equal(t, "tree", "a=2 new=1", s.tree())
}

// If this fails, a pipeline that has lost its lock can undo the work of the next one.
func TestRollbackIsFenced(t *testing.T) {
	s := newSite(t)
	s.commit("a=1")
	s.commit("a=2")
	old := s.acquire("app/", "old")
	s.do("POST", "/v1/revoke/app/", "").is(200, wire.Applied)
	next := s.acquire("app/", "next")
	s.do("POST", "/v1/rollback/app/", `{}`).fails(wire.CodeTokenRequired)
	s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"tokens":[%d]}`, old.Token)).fails(wire.CodeStaleOwner)
	for _, outcome := range []wire.Outcome{wire.Applied, wire.Replayed} {
		s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"tokens":[%d]}`, next.Token), "Idempotency-Key: r").is(200, outcome)
	}
	equal(t, "tree", "a=1", s.tree())
}

// If this fails, a rollback brings back the address of a worker that has ended, for ever.
func TestRollbackLeavesLeases(t *testing.T) {
	s := newSite(t)
	s.commit("a=1")
	ended := s.acquire("app/w1", "w1", `,"key":"app/w1","value":"up"`)
	s.commit("a=2")
	s.do("POST", "/v1/release/app/w1", fmt.Sprintf(`{"leaseId":%q}`, ended.LeaseID)).is(200, wire.Applied)
	s.acquire("app/w2", "w2", `,"key":"app/w2","value":"up"`)
	s.do("POST", "/v1/rollback/app/", `{}`).is(200, wire.Applied)
	equal(t, "tree", "a=1 w2=up", s.tree())
}

// If this fails, a reviewed change is applied over a hotfix that its author has never seen.
func TestUnchangedTree(t *testing.T) {
	for _, hotfix := range []string{"a=2", "new=1", "-a"} {
		s := newSite(t)
		read := s.commit("a=1")
		txn := func(since uint64) *answer {
			return s.do("POST", "/v1/txn", fmt.Sprintf(`{"resource":"x","unchanged":[{"prefix":"app/","since":%d}],"ops":[{"op":"put","key":"x","value":"1"}]}`, since))
		}
		s.do("PUT", "/v1/kv/apple", "1")
		txn(read).is(200, wire.Applied)
		txn(fsm.MaxNumber).fails(wire.CodeRevisionMismatch)
		changed := s.commit(hotfix)
		refusal := txn(read).fails(wire.CodeRevisionMismatch)
		equal(t, "refusal after "+hotfix, fmt.Sprint("app/", changed, true), fmt.Sprint(refusal.Key, *refusal.Current, refusal.FailedOp == nil))
		txn(changed).is(200, wire.Applied)
	}
}

// If this fails, people review a plan or a rollback that the cluster can't apply yet.
func TestDryRunKnowsLevel(t *testing.T) {
	s := newSite(t)
	s.commit("a=1")
	s.do("POST", "/v1/rollback/app/?dry-run", `{}`).fails(wire.CodeClusterConflict)
	s.do("POST", "/v1/txn?dry-run", `{"resource":"app/","unchanged":[{"prefix":"app/","since":1}]}`).fails(wire.CodeClusterConflict)
}

// If this fails, a rollback deletes a key whose old value is gone, only because it had a lease in between.
func TestRollbackDoesNotGuess(t *testing.T) {
	s := newSiteAtLevel2(t)
	good := s.commit("w=1")
	leased := s.acquire("app/w", "w", `,"key":"app/w","value":"up"`)
	for range 10 {
		s.do("PUT", "/v1/kv/app/w", "up", "Fence-Token: "+wire.FormatNumber(leased.Token)).is(200, wire.Applied)
	}
	s.do("POST", "/v1/release/app/w", fmt.Sprintf(`{"leaseId":%q}`, leased.LeaseID)).is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/w", "2", "Fence-Token: "+wire.FormatNumber(s.acquire("app/", "ci", "").Token)).is(201, wire.Applied)
	s.do("POST", "/v1/rollback/app/?dry-run", fmt.Sprintf(`{"to":%d}`, good)).fails(wire.CodeCompacted)
}

// If this fails, a rollback brings back a value without the lease that was to end it.
func TestRollbackLeavesLeasesWithoutEnd(t *testing.T) {
	s := newSiteAtLevel2(t)
	s.commit("a=1")
	const withTTL = `,"key":"app/ttl","value":"up","replace":true`
	s.acquire("app/ttl", "ttl", withTTL)
	worker := s.acquire("app/w", "w", `,"key":"app/w","value":"starting"`)
	token := "Fence-Token: " + wire.FormatNumber(worker.Token)
	s.do("PUT", "/v1/kv/app/w", "up", token).is(200, wire.Applied)
	s.commit("a=2")
	s.do("DELETE", "/v1/kv/app/w", "", token).is(200, wire.Applied)
	s.do("POST", "/v1/release/app/w", fmt.Sprintf(`{"leaseId":%q}`, worker.LeaseID)).is(200, wire.Applied)
	last := s.acquire("app/ttl", "ttl", withTTL)
	s.do("POST", "/v1/release/app/ttl", fmt.Sprintf(`{"leaseId":%q}`, last.LeaseID)).is(200, wire.Applied)
	s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body).is(200, wire.Applied) // a snapshot must know it too
	s.node.do(t, &fsm.Raise{Level: fsm.Level3})

	plan := decode[wire.RollbackPlan](s.do("POST", "/v1/rollback/app/?dry-run", `{}`))
	var keys []string
	for _, k := range plan.Keys {
		keys = append(keys, k.Action+" "+k.Key)
	}
	equal(t, "plan", []string{"update app/a"}, keys)
}

// If this fails, the history says that nothing happened on the day when a restore replaced the tree.
func TestHistoryAcrossRestore(t *testing.T) {
	s := newSiteAtLevel2(t)
	first := s.commit("a=1")
	image := s.do("GET", "/v1/backup", "")
	s.commit("a=2")
	s.do("POST", "/v1/restore", image.body).is(200, wire.Applied)
	restore := s.node.state.Revision()
	for query, across := range map[string]bool{
		"": true, "&since=2000-01-01T00:00:00Z": true, fmt.Sprint("&after=", first): true,
		"&since=2200-01-01T00:00:00Z": false, fmt.Sprint("&after=", restore): false,
	} {
		page, _ := s.changes(query)
		equal(t, "complete with "+query, !across, page.Complete)
		body := s.do("GET", "/v1/history?prefix=app/"+query, "").body
		equal(t, "restore with "+query, across, strings.Contains(body, fmt.Sprintf(`"restored":%d,"restoredAt":"2`, restore)))
	}
}
