package httpapi_test

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, an UNLOCK succeeds after the lease has lapsed, and the run can still replace the state.
func TestTerraformUnlockOfLapsedLock(t *testing.T) {
	for name, test := range map[string]struct {
		principal, body string
		meanwhile       bool // the lease lapses after the node has read the lock
	}{
		"force-unlock of OpenTofu":            {"ops", `{"ID":"a"}`, false},
		"force-unlock of Terraform":           {"ops", "", false},
		"the run itself":                      {"bill", lockDocument("a"), false},
		"force-unlock, as the lease lapses":   {"ops", `{"ID":"a"}`, true},
		"the run itself, as its lease lapses": {"bill", lockDocument("a"), true},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuarded(t, func(c *httpapi.Config) { c.TerraformLockTTL = time.Hour })
			grants := []fsm.Grant{{Prefix: "terraform/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}
			g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: grants}}})
			g.as("bill", "LOCK", shop, lockDocument("a")).is(200, wire.Applied)
			g.as("bill", "POST", shop+"?ID=a", `{"serial":1}`).is(200, wire.Applied)
			lapse := func() { g.node.pass(2 * time.Hour) }
			if test.meanwhile {
				g.node.beforeNext(lapse)
			} else {
				lapse()
			}
			g.as(test.principal, "UNLOCK", shopByAnyID, test.body).is(200, wire.Applied)
			g.as("bill", "POST", shop+"?ID=a", `{"serial":2}`).fails(wire.CodeStaleOwner)
			equal(t, "state", `{"serial":1}`, g.as("bill", "GET", shop, "").body)
			g.as(test.principal, "UNLOCK", shopByAnyID, test.body).is(200, wire.Replayed)
			g.as("bill", "LOCK", shop, lockDocument("b")).is(200, wire.Applied)
		})
	}
}

// If this fails, a force-unlock that shuts nobody out looks like a success, or an old UNLOCK shuts out
// a newer run.
func TestTerraformUnlockLeavesLapsedLock(t *testing.T) {
	g := newGuarded(t, func(c *httpapi.Config) { c.TerraformLockTTL = time.Hour })
	grants := []fsm.Grant{{Prefix: "terraform/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: grants}}})
	for _, id := range []string{"old", "a"} {
		g.as("bill", "LOCK", shop, lockDocument(id)).is(200, wire.Applied)
		g.node.pass(2 * time.Hour)
	}
	g.as("bill", "UNLOCK", shop, lockDocument("old")).is(200, wire.Replayed)
	g.as("ops", "UNLOCK", shop, `{"ID":"old"}`).is(200, wire.Replayed)
	g.as("ops", "UNLOCK", shop, `{"ID":"mistyped"}`).fails(wire.CodeLockChanged)
	g.as("bill", "UNLOCK", shop, `{"ID":"a"}`).fails(wire.CodeForbidden)

	// Until its first write, this holder leaves the token of the run valid.
	g.as("ops", "POST", "/v1/acquire/"+shopKeys, `{"holder":"a script","ttlMs":10000,"fence":"write"}`).is(201, wire.Applied)
	g.as("ops", "UNLOCK", shop, `{"ID":"a"}`).fails(wire.CodeLockChanged)
	g.as("bill", "POST", shop+"?ID=a", `{"serial":1}`).is(200, wire.Applied)
	g.node.pass(time.Minute)
	g.as("ops", "UNLOCK", shop, `{"ID":"a"}`).is(200, wire.Applied)
	g.as("bill", "POST", shop+"?ID=a", `{"serial":2}`).fails(wire.CodeStaleOwner)
}
