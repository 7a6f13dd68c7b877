package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the tools use up their tries within seconds, and a short outage leaves a state unsaved.
func TestTerraformKeepsItsBackoff(t *testing.T) {
	s := newSite(t)
	s.do("LOCK", shop, lockDocument("a")).is(200, wire.Applied)
	for _, reason := range []cluster.Reason{cluster.NoLeader, cluster.NotReady, cluster.Overloaded} {
		s.node.failWith(&cluster.Error{Reason: reason})
		s.do("POST", shop+"?ID=a", "{}").is(503, wire.NotApplied).has("Retry-After", "")
		s.do("UNLOCK", shop, lockDocument("a")).is(503, wire.NotApplied).has("Retry-After", "")
	}
}

// If this fails, people take a colleague's lock for their own, and Terraform's force-unlock breaks it.
func TestTerraformNamesTheHolder(t *testing.T) {
	s := newSite(t)
	s.do("LOCK", shop, `{"ID":"a","Who":"ann\u001b[2J","Version":"1.11.4"}`).is(200, wire.Applied)
	var shown struct{ ID string }
	refusal := s.do("LOCK", shop, `{"ID":"b","Who":"bob","Version":"1.11.4"}`).is(423, wire.Refused)
	if err := json.Unmarshal([]byte(refusal.body), &shown); err != nil || !strings.HasPrefix(shown.ID, "a\nThe lock is held by ann [2J.\n") {
		t.Errorf("the tool would print %q (%v)", shown.ID, err)
	}
	s.do("UNLOCK", shop+"?require-id", "").fails(wire.CodeTokenRequired)
	s.do("POST", shop+"?ID=a", "{}").is(200, wire.Applied)
	s.do("UNLOCK", shop+"?require-id", `{"ID":"a"}`).is(200, wire.Applied)
}
