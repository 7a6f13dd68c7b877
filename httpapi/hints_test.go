package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, somebody who writes requests by hand learns what is wrong, but not what is wanted.
func TestErrorsSayWhatIsWanted(t *testing.T) {
	s := newSite(t)
	for _, row := range []struct{ method, target, body, field, want string }{
		{"POST", "/v1/acquire/a", `{"holder":"A","ttlMs":"60000"}`, "ttlMs", "an integer"},
		{"POST", "/v1/acquire/a", `{"holder":"A","ttlMs":60000.0}`, "ttlMs", "an integer"},
		{"POST", "/v1/acquire/a", goodAcquire + `,"ifRevision":-1}`, "ifRevision", "an integer"},
		{"POST", "/v1/acquire/a", goodAcquire + `,"replace":"true"}`, "replace", "true or false"},
		{"POST", "/v1/acquire/a", goodAcquire + `,"value":5}`, "value", "with a string"},
		{"POST", "/v1/acquire/a", goodAcquire + `,"valueBase64":5}`, "valueBase64", "a string in base64"},
		{"POST", "/v1/acquire/a", goodAcquire + `,"delegates":"B"}`, "delegates", "an array"},
		{"POST", "/v1/txn", `{"resource":"a/","ops":["put"]}`, "ops", "an object"},
		{"PUT", "/v1/kv/a?ttl=30s", "v", "ttl", wire.RouteAcquire},
		{"PUT", "/v1/kv/a?ttlMs=30000", "v", "ttlMs", `"replace":true`},
	} {
		p := s.do(row.method, row.target, row.body).problem()
		if p.Code != wire.CodeInvalidRequest || p.Field != row.field || !strings.Contains(p.Detail, row.want) {
			t.Errorf("%s %s: got %v in the field %q, want %q about %q", row.target, row.body, p, p.Field, row.want, row.field)
		}
	}
}

// If this fails, a help page lets its reader take a stored write for refused.
func TestHelpPagesExplainApplied(t *testing.T) {
	s := newSite(t)
	for _, code := range []wire.Code{wire.CodeStaleOwner, wire.CodeTokenRequired, wire.CodeNotHolder, wire.CodeForbidden} {
		if page := s.do("GET", wire.RouteProblems+string(code), "").body; !strings.Contains(page, "<code>applied</code>") {
			t.Errorf("the page of %s doesn't mention the field applied:\n%s", code, page)
		}
	}
}
