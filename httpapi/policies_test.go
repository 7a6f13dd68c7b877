package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a way to read the past misses retained values, or still shows erased ones.
func TestRetainedAndErasedValues(t *testing.T) {
	s := newSiteAtLevel2(t)
	s.do("PUT", "/v1/policies/app/", `{"retentionMs":86400000}`).is(200, wire.Applied)
	first := s.commit("password=hunter2 gone=1 z=1")
	for i := range 20 {
		s.commit(fmt.Sprint("password=", i))
	}
	s.commit("-gone")
	page, _ := s.changes()
	equal(t, "changes", "22 true", fmt.Sprint(len(page.Changes), page.Complete))
	equal(t, "first tree", "gone=1 password=hunter2 z=1", s.tree("&revision=", first))
	equal(t, "history of the key", 20, len(decode[wire.Entry](s.do("GET", "/v1/kv/app/password?meta", "")).History))
	mentions := func() int { return len(decode[wire.List](s.do("GET", "/v1/kv?mentions=hunter2", "")).Keys) }
	equal(t, "mentions", 1, mentions())
	open := fmt.Sprint("/v1/kv?prefix=app/&values&limit=1&revision=", first)
	s.do("GET", open, "").is(200, "")

	for _, outcome := range []wire.Outcome{wire.Applied, wire.Replayed} {
		s.do("POST", "/v1/erase/app/password", "", "Idempotency-Key: e", "Change-Reason: leaked").is(200, outcome)
	}
	s.do("POST", "/v1/erase/app/pasword", "").fails(wire.CodeKeyNotFound)
	s.do("POST", "/v1/erase/app/gone", "").is(200, wire.Applied)
	equal(t, "mentions after the erasure", 0, mentions())
	equal(t, "tree", "password=19 z=1", s.tree())
	s.do("GET", open+"&after=app/gone", "").fails(wire.CodeCompacted)
	s.do("GET", "/v1/kv/app/password?version=1", "").fails(wire.CodeCompacted)
	s.do("GET", "/v1/kv/app/gone?version=1", "").fails(wire.CodeCompacted)
	events := decode[wire.Decisions](s.do("GET", "/v1/decisions?code=erased&resource=app/password", "")).Decisions
	equal(t, "event", "1 leaked", fmt.Sprint(len(events), " ", events[0].Reason))
}

// If this fails, one team can fill the store, or can't get out of its full quota.
func TestQuotaOfPrefix(t *testing.T) {
	s := newSiteAtLevel2(t)
	s.commit("a=1")
	lease := s.acquire("app/w", "w", `,"key":"app/w","value":"up"`)
	s.do("PUT", "/v1/policies/app/", `{"maxKeys":2}`).is(200, wire.Applied)
	s.do("PUT", "/v1/policies/app/", `{"maxBytes":2000}`).is(200, wire.Applied)
	for _, body := range []string{`{}`, `{"maxKeys":-1}`, `{"retentionMs":5}`} {
		s.do("PUT", "/v1/policies/app/", body).fails(wire.CodeInvalidRequest)
	}
	refused := func(a *answer, want string) {
		t.Helper()
		p := a.fails(wire.CodeLimitExceeded)
		equal(t, "refusal", want, fmt.Sprint(p.Key, " ", p.Limit, " ", p.Bound))
	}
	refused(s.do("PUT", "/v1/kv/app/b", "1"), "app/ quota_keys 2")
	refused(s.do("POST", "/v1/acquire/app/x", `{"holder":"x","ttlMs":1000,"key":"app/x","value":"up"}`), "app/ quota_keys 2")
	refused(s.do("PUT", "/v1/kv/app/a", strings.Repeat("x", 2000)), "app/ quota_bytes 2000")
	s.do("PUT", "/v1/kv/other", strings.Repeat("x", 2000)).is(201, wire.Applied)
	for range 12 { // earlier values make way
		s.commit("a=2")
	}
	s.commit("-a b=1")
	p := decode[wire.Policies](s.do("GET", "/v1/policies?prefix=app/b", "")).Policies[0]
	equal(t, "policy", wire.Policy{Prefix: "app/", MaxBytes: 2000, MaxKeys: 2, Keys: 2, Bytes: p.Bytes, LockBytes: p.LockBytes, MaxLockBytes: 4 << 20}, p)
	if want := `fencekv_prefix_keys_limit{prefix="app/"} 2`; !strings.Contains(s.do("GET", "/metrics", "").body, want) {
		t.Errorf("the metrics lack %s", want)
	}

	s.do("PUT", "/v1/policies/app/", `{"maxBytes":1,"retentionMs":1000}`).is(200, wire.Applied)
	s.commit("-b")
	for _, route := range []string{"renew", "release"} {
		s.do("POST", "/v1/"+route+"/app/w", fmt.Sprintf(`{"leaseId":%q}`, lease.LeaseID)).is(200, wire.Applied)
	}
	s.do("PUT", "/v1/policies/app/", `{"maxBytes":0,"maxKeys":0,"retentionMs":0}`).is(200, wire.Applied)
	equal(t, "policies", 0, len(decode[wire.Policies](s.do("GET", "/v1/policies", "")).Policies))
}

// If this fails, a team can't see that its locks fill its quota, or why the next one is refused.
func TestQuotaOfLocks(t *testing.T) {
	s := newSiteAtLevel2(t)
	settings := fsm.DefaultSettings()
	settings.MaxSize = 10_000
	s.node.do(t, &fsm.Configure{Settings: settings})
	s.do("PUT", "/v1/policies/app/", `{"maxBytes":700}`).is(200, wire.Applied)
	s.acquire("app/a", "w", "")
	refusal := s.do("POST", "/v1/acquire/app/b", `{"holder":"w","ttlMs":1000}`).fails(wire.CodeLimitExceeded)
	equal(t, "refusal", "app/ quota_lock_bytes 700", fmt.Sprint(refusal.Key, " ", refusal.Limit, " ", refusal.Bound))
	if !strings.Contains(refusal.Detail, "fences") || !strings.Contains(refusal.Detail, "fencekv locks ls --all") {
		t.Errorf("the refusal does not say how to find the fences: %q", refusal.Detail)
	}
	p := decode[wire.Policies](s.do("GET", "/v1/policies", "")).Policies[0]
	if p.MaxLockBytes != 700 || p.LockBytes < 700 {
		t.Errorf("locks use %d of %d bytes, want all of 700", p.LockBytes, p.MaxLockBytes)
	}
	if want := fmt.Sprint(`fencekv_prefix_lock_bytes{prefix="app/"} `, p.LockBytes); !strings.Contains(s.do("GET", "/metrics", "").body, want) {
		t.Errorf("the metrics lack %s", want)
	}
}

// If this fails, a team lifts its own quota, or sees the prefixes of others.
func TestRightsForPolicies(t *testing.T) {
	g := newGuarded(t)
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{{Prefix: "app/bill/", Rights: fsm.RightAdmin}}}}})
	g.as("ops", "PUT", "/v1/policies/app/web/", `{"maxKeys":1}`).is(200, wire.Applied)
	g.as("bill", "PUT", "/v1/policies/app/bill/", `{"retentionMs":1000}`).is(200, wire.Applied)
	equal(t, "missing right", "app/", g.as("bill", "PUT", "/v1/policies/app/bill/", `{"maxKeys":0}`).fails(wire.CodeForbidden).Key)
	equal(t, "policies", []wire.Policy{{Prefix: "app/bill/", RetentionMs: 1000}}, decode[wire.Policies](g.as("bill", "GET", "/v1/policies", "")).Policies)
}
