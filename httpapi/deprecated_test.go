package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program for release 0.1.0 is refused, or misses a field.
func TestDeprecatedRequestsAndFields(t *testing.T) {
	s := newSite(t)
	contains := func(a *answer, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(a.body, part) {
				t.Errorf("%s: %s is not in %s", a.what, part, a.body)
			}
		}
	}
	s.acquire("other", "A", `,"adopt":false`)
	token := "Fence-Token: " + wire.FormatNumber(s.acquire("app/db", "A", `,"adopt":true`).Token)
	contains(s.do("GET", "/v1/locks/app/db", ""), `"issuer":"internal"`)
	contains(s.do("GET", "/v1/locks", ""), `"issuer":"internal"`)
	contains(s.do("GET", "/v1/status", ""), `"logStore":"wal"`, `"externalTokens":false`)
	contains(s.do("GET", "/v1/decisions", ""), `"oldest":1`)

	report := s.do("PUT", "/v1/points/app/db/postgres", "", token).is(201, wire.Applied).has("ETag", `"3"`).has(wire.HeaderVersion, "1")
	contains(report, `"key":"_points/app%2Fdb/postgres"`, `"version":1`, `"created":true`)
	contains(s.do("PUT", "/v1/points/app/db/postgres", "", token).is(200, wire.Applied), `"created":false`)

	contains(s.do("POST", "/v1/purge?prefix=app/", "").is(200, wire.Applied), `"prefix":"app/","count":0,"remaining":false`, `"revision":4`)
	s.do("PUT", "/v1/kv/app/db", "v").fails(wire.CodeTokenRequired)
	s.do("PUT", "/v1/kv/free", "v", "Fence-Token: 77").fails(wire.CodeTokenNotIssued)
	contains(s.do("GET", "/metrics", ""),
		`fencekv_decisions_total{code="granted",op="acquire",outcome="applied"} 2`,
		`fencekv_decisions_total{code="token_required",op="put",outcome="refused"} 1`)
}
