package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a service that meets the report of another one is told to ask for the right admin.
func TestReportOfAnotherPrincipal(t *testing.T) {
	s := newUnseenSite(t)
	for _, name := range []string{"web", "other"} {
		s.grant(name, fsm.Grant{Prefix: "app/", Rights: fsm.RightRead | fsm.RightRollout})
	}
	const key = "rollouts/app/@consumers/1"
	const report = `{"holder":"x","ttlMs":15000,"replace":true,"value":"{}"}`
	s.as("web", "POST", "/v1/acquire/"+key, report).is(201, wire.Applied)
	for _, refused := range []*answer{s.as("other", "POST", "/v1/acquire/"+key, report), s.as("other", "DELETE", "/v1/kv/"+key, "")} {
		if p := refused.fails(wire.CodeForbidden); !strings.Contains(p.Detail, "belongs to another principal") {
			t.Errorf("%s: the detail is %q", refused.what, p.Detail)
		}
	}
}
