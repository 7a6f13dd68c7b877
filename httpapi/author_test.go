package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, nobody can find out who changed a key, and why: in its history, in a watch, or in
// the evidence log if the change was refused.
func TestAuthorAndReason(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/app/a", "1", "Change-Reason: first rollout").is(201, wire.Applied)
	s.do("PUT", "/v1/kv/app/a", "2", "Change-Reason: for the sale").is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/a", "3", "If-None-Match: *", "Change-Reason: by mistake").is(412, wire.Refused)

	e := decode[wire.Entry](s.do("GET", "/v1/kv/app/a?meta=true", "").is(200, ""))
	if e.Reason != "for the sale" || e.Author != wire.Anonymous || len(e.History) != 1 || e.History[0].Reason != "first rollout" || e.History[0].Author != wire.Anonymous {
		t.Errorf("history: %+v", e)
	}
	list := decode[wire.List](s.do("GET", "/v1/kv?prefix=app/", "").is(200, ""))
	if len(list.Keys) != 1 || list.Keys[0].Reason != "for the sale" || list.Keys[0].Author != wire.Anonymous {
		t.Errorf("list: %+v", list)
	}
	d := decode[wire.Decisions](s.do("GET", "/v1/decisions", "").is(200, ""))
	if len(d.Decisions) != 1 || d.Decisions[0].Reason != "by mistake" || d.Decisions[0].Author != wire.Anonymous {
		t.Errorf("evidence: %+v", d.Decisions)
	}
	f := s.follow("?prefix=app/&after=0", lines)
	var reasons []string
	for range 2 {
		k := f.next().Changes[0]
		reasons = append(reasons, k.Author+": "+k.Reason)
	}
	if got := strings.Join(reasons, "; "); got != "anonymous: first rollout; anonymous: for the sale" {
		t.Errorf("watch: %s", got)
	}
}

// If this fails, a request ID does not lead to its sender and its refusals, or callers can guess
// the IDs of requests that they may not read.
func TestLookUpRequest(t *testing.T) {
	g := newGuarded(t)
	g.as("bill", "PUT", "/v1/kv/app/bill/k", "v", "Idempotency-Key: good").is(201, wire.Applied)
	equal(t, "author", "bill", decode[wire.Fate](g.as("ops", "GET", "/v1/requests/app/bill/k?id=good", "")).Author)

	g.as("bill", "PUT", "/v1/kv/app/bill/k", "v", "Idempotency-Key: own", "If-None-Match: *").is(412, wire.Refused)
	txn := `{"resource":"ops/","ops":[{"op":"check","key":"app/bill/k","ifRevision":0}]}`
	g.as("ops", "POST", "/v1/txn", txn, "Idempotency-Key: hidden", "Content-Type: application/json").is(412, wire.Refused)
	count := func(who, id string) int {
		return len(decode[wire.Decisions](g.as(who, "GET", "/v1/decisions?resource=app/bill/&request="+id, "").is(200, "")).Decisions)
	}
	equal(t, "own request", 1, count("bill", "own"))
	equal(t, "hidden request", 0, count("bill", "hidden"))
	equal(t, "hidden request, for its sender", 1, count("ops", "hidden"))
}
