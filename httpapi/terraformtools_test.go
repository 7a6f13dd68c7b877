package httpapi_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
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
}

// If this fails, Terraform's force-unlock, which sends no ID, breaks the lock of whichever run has it.
func TestTerraformUnlockNeedsID(t *testing.T) {
	s := newSite(t)
	for i, query := range []string{"", "?require-id", "?require-id=true"} {
		id := fmt.Sprint("run", i)
		s.do("LOCK", shop, lockDocument(id)).is(200, wire.Applied)
		s.do("UNLOCK", shop+query, "").fails(wire.CodeTokenRequired)
		s.do("POST", shop+"?ID="+id, "{}").is(200, wire.Applied)
		s.do("UNLOCK", shop+query, `{"ID":"`+id+`"}`).is(200, wire.Applied)
	}
	s.do("LOCK", shop, lockDocument("any")).is(200, wire.Applied)
	s.do("UNLOCK", shopByAnyID, "").is(200, wire.Applied)
	s.do("POST", shop+"?ID=any", "{}").fails(wire.CodeStaleOwner)
}

// If this fails, a plan that was saved before a rollback looks current, or a rollback damages a state.
func TestTerraformRollbackRaisesSerial(t *testing.T) {
	const encrypted = `{"serial":3,"lineage":"l","meta":{},"encrypted_data":"AAAA","encryption_version":"v0"}`
	for old, want := range map[string]string{
		"{\n  \"version\": 4,\n  \"serial\": 3,\n  \"lineage\": \"<l>\"\n}\n": "{\n  \"version\": 4,\n  \"serial\": 100,\n  \"lineage\": \"<l>\"\n}\n",

		`{"outputs":{"serial":3},"n":1.0e3,"serial" : 3 }`: `{"outputs":{"serial":3},"n":1.0e3,"serial" : 100 }`,
		`{"outputs":{"serial":3}}`:                         `{"outputs":{"serial":3}}`,
		encrypted:                                          encrypted,
	} {
		s := newSite(t)
		s.do("LOCK", shop, lockDocument("a"))
		for _, state := range []string{old, `{"serial":99}`, `{"serial":5}`} { // the last one was pushed by force
			s.do("POST", shop+"?ID=a", state).is(200, wire.Applied)
		}
		s.do("UNLOCK", shop, lockDocument("a"))
		s.do("POST", shop+"?rollback=1", "").is(200, wire.Applied)
		equal(t, "after the rollback", want, s.do("GET", shop, "").body)
		equal(t, "the earlier version", old, s.do("GET", shop+"?version=1", "").body)
		newest := decode[wire.TerraformHistory](s.do("GET", shop+"?history", "")).Versions[0]
		equal(t, "checksum", fmt.Sprintf("%x", sha256.Sum256([]byte(want))), newest.SHA256)
		equal(t, "the history has the new serial", want != old, newest.Serial == 100)
	}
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
