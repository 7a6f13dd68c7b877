package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A LOCK as Terraform 1.11.4 sent it.
const (
	terraformLock  = `{"ID":"20ecb4e8-ce59-e440-2306-88a66930f589","Operation":"OperationTypePlan","Info":"","Who":"root@vm","Version":"1.11.4","Created":"2026-12-26T21:03:38.422372358Z","Path":""}`
	terraformAgent = "User-Agent: Go-http-client/1.1"
	terraformMD5   = "Content-MD5: AeNXnDY0EbNWlsRk44lOXQ=="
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
	refusal := s.do("LOCK", shop, terraformLock, terraformAgent, terraformMD5).is(423, wire.Refused)
	if err := json.Unmarshal([]byte(refusal.body), &shown); err != nil || !strings.HasPrefix(shown.ID, "a\nThe lock is held by ann [2J.\n") {
		t.Errorf("the tool would print %q (%v)", shown.ID, err)
	}
	s.do("UNLOCK", shop+"?require-id", "").fails(wire.CodeTokenRequired)
	s.do("POST", shop+"?ID=a", "{}").is(200, wire.Applied)
	s.do("UNLOCK", shop+"?require-id", `{"ID":"a"}`).is(200, wire.Applied)
}

// If this fails, a script can't unlock with the ID that a 423 names.
func TestTerraformGivesScriptsThePlainID(t *testing.T) {
	s := newSite(t)
	const holder = `{"ID":"a","Who":"ann","Version":"1.11.4"}`
	s.do("LOCK", shop, holder, terraformAgent).is(200, wire.Applied)
	for script, headers := range map[string][]string{
		"curl":                 {"User-Agent: curl/8.14.1"},
		"curl with a checksum": {"User-Agent: curl/8.14.1", terraformMD5},
		"a Go program":         {terraformAgent},
	} {
		equal(t, script, holder, s.do("LOCK", shop, terraformLock, headers...).is(423, wire.Refused).body)
	}
}
