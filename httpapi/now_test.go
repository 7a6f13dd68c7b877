package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const urgently = wire.HeaderNow + ": true"

// If this fails, a kill switch waits for a canary, or its writer can't tell that it does.
func TestChangeNowMarksEachKindOfWrite(t *testing.T) {
	for name, request := range map[string][3]string{
		"put":         {"PUT", "/v1/kv/app/a", "3"},
		"delete":      {"DELETE", "/v1/kv/app/a", ""},
		"transaction": {"POST", "/v1/txn", `{"resource":"app/","ops":[{"op":"put","key":"app/a","value":"3"}]}`},
		"rollback":    {"POST", "/v1/rollback/app/", `{}`},
	} {
		for header, want := range map[string]bool{urgently: true, wire.HeaderNow + ": false": false} {
			t.Run(name+", "+header, func(t *testing.T) {
				s := newSiteForUndo(t)
				s.commit("a=1")
				s.commit("a=2")
				s.do(request[0], request[1], request[2], wire.HeaderNow+": yes").fails(wire.CodeInvalidRequest)
				response := s.do(request[0], request[1], request[2], header)
				stored := s.node.state.Entry("app/a").Now
				equal(t, "version", 3, int(stored.Version))
				equal(t, "in the response, urgent, a part", []bool{want, want, false},
					[]bool{strings.Contains(response.body, `"now":true`), history.IsUrgent(stored), history.IsPart(stored)})
			})
		}
	}
}

// If this fails, a rollback undoes two kill switches at once, or a caller is told of an urgent write that is none.
func TestUrgentWritesAreChangesOfTheirOwn(t *testing.T) {
	s := newSiteForUndo(t)
	s.commit("a=1", urgently)
	s.commit("b=1", urgently)
	s.commit("c=1", urgently, "Change-Id: c")
	s.commit("d=1", urgently, "Change-Id: c")
	page, _ := s.changes()
	var parts []int
	for _, change := range page.Changes {
		equal(t, "now", true, change.Now)
		parts = append(parts, change.Parts)
	}
	equal(t, "parts", []int{2, 0, 0}, parts)

	s.undo(urgently).is(200, wire.Applied)
	s.do("POST", "/v1/rollback/app/?dry-run", `{}`).is(200, wire.NotApplied) // which a rollback in parts would refuse

	s.do("PUT", "/v1/kv/app/e", "1", "Idempotency-Key: e").is(201, wire.Applied)
	replay := s.do("PUT", "/v1/kv/app/e", "1", "Idempotency-Key: e", urgently)
	replay.is(201, wire.Replayed)
	equal(t, "the replay claims to be urgent", false, strings.Contains(replay.body, `"now"`))
}

// If this fails, a setting waits for its canary although the node has promised that it wouldn't.
func TestUrgentKeyOfALease(t *testing.T) {
	s := newSiteForUndo(t)
	const body = `{"holder":"me","ttlMs":1000,"key":"app/a","value":"3"}`
	s.do("POST", "/v1/acquire/job", `{"holder":"me","ttlMs":1000}`, urgently).fails(wire.CodeInvalidRequest)
	s.commit("a=1")
	s.do("POST", "/v1/acquire/app/a", body, urgently).fails(wire.CodeInvalidRequest)
	s.commit("-a", urgently)
	equal(t, "now", true, strings.Contains(s.do("POST", "/v1/acquire/app/a", body, urgently).body, `"now":true`))
}

// If this fails, only a part of a large rollback arrives at once, or a second try takes it back.
func TestUrgentRollbackInParts(t *testing.T) {
	s := newSiteForUndo(t)
	s.commitInParts("good")
	s.commitInParts("bad")
	s.undo(urgently).is(200, wire.Applied)
	for e := range s.node.state.TreeEntries("app/") {
		if !history.IsUrgent(e.Now) {
			t.Fatal("not urgent:", e.Key)
		}
	}
	s.undo(urgently).fails(wire.CodeInvalidRequest)
	equal(t, "values", map[string]int{"good": 4200}, s.countValues())
}

// If this fails, whoever may write a key can get around its canary.
func TestChangeNowNeedsTheRightRollout(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	g.as("ops", "PUT", "/v1/kv/app/bill/a", "1", urgently).fails(wire.CodeClusterConflict)
	g.node.do(t, &fsm.Raise{Level: fsm.Level3})
	g.as("ops", "PUT", "/v1/kv/app/bill/a", "1", urgently).is(201, wire.Applied)
	for _, request := range [][3]string{
		{"PUT", "/v1/kv/app/bill/a", "2"},
		{"DELETE", "/v1/kv/app/bill/a", ""},
		{"POST", "/v1/txn", `{"resource":"app/bill/","ops":[{"op":"put","key":"app/bill/a","value":"2"}]}`},
		{"POST", "/v1/rollback/app/bill/", `{}`},
		{"POST", "/v1/acquire/app/bill/a", `{"holder":"me","ttlMs":1000,"key":"app/bill/a","value":"2"}`},
	} {
		refusal := g.as("bill", request[0], request[1], request[2], urgently)
		refusal.fails(wire.CodeForbidden)
		if !strings.Contains(refusal.body, `needs the right rollout on \"app/bill/\"`) {
			t.Error("it does not name the grant:", refusal.body)
		}
	}
	equal(t, "version", 1, int(g.node.state.Entry("app/bill/a").Now.Version))

	grant := fsm.Grant{Prefix: "app/bill/", Rights: fsm.RightWrite | fsm.RightRollout}
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{grant}}}})
	w := decode[wire.Written](g.as("bill", "PUT", "/v1/kv/app/bill/deep/a", "2", urgently).is(201, wire.Applied))
	progress := "/v1/rollouts/app/bill/deep/a?write=" + wire.FormatNumber(w.Revision)
	equal(t, "state", wire.WriteUnwatched, decode[wire.WriteProgress](g.as("bill", "GET", progress, "").is(200, "")).State)
	g.as("web", "GET", progress, "").fails(wire.CodeForbidden)
	g.as("bill", "GET", "/v1/rollouts/app/bill/", "").fails(wire.CodeForbidden)
}
