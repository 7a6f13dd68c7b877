//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, users can't find out why a request was refused, or repeat one that took effect.
func TestRefusals(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	worker := n.Client
	worker.Secret = addPrincipal(t, n, "reports", "jobs/", "read", "write", "lock")
	lock := func(holder string) map[string]any {
		return harness.Decode[map[string]any](t, worker.Send(t, "POST", "/v1/acquire/jobs/", nil, wire.Acquire{Holder: holder, TTLMs: 600_000}))
	}
	write := func(lease map[string]any, id string) harness.Answer {
		return worker.Put(t, "jobs/report", id, harness.Header{"Fence-Token": fmt.Sprintf("%.0f", lease["token"]), "Idempotency-Key": id})
	}
	conflict := func(key, id string) { n.Put(t, key, "v", harness.Header{"If-Match": `"1"`, "Idempotency-Key": id}) }
	old := lock("worker-1")
	n.Send(t, "POST", "/v1/revoke/jobs/", nil, nil)
	written := harness.Decode[wire.Written](t, write(lock("worker-2"), "report-42"))
	conflict("app/web/config", "deploy-7")
	n.Put(t, "jobs/cleanup", "v", nil)
	write(old, "report-41")

	p := open(t, n.URL+"/ui/#/refusals")
	p.signIn(n.Client.Secret)
	lookUp := func(id, scope, want string) {
		t.Helper()
		p.fill("[name=request]", id)
		p.fill("[name=scope]", scope)
		p.keys("\r")
		p.await(fmt.Sprintf(`document.querySelector("output strong").textContent.startsWith(%q)`, want))
	}
	p.see("put by worker-1 (as reports)", "worker-2 had taken over", "token_required")
	p.press("stale_owner")
	p.see("Enforced token", "Paused")
	p.press("Look up request")
	p.see("An attempt was refused")
	lookUp("deploy-7", "app/web/config", "Not applied")
	lookUp("never-seen", "jobs/report", "Unknown")
	lookUp("report-41", "jobs/", "Unknown")
	lookUp("report-42", "jobs/report", fmt.Sprintf("Applied at revision %d, by worker-2", written.Revision))
	p.checkLooks("refusals")
	n.Put(t, "reused", "one", harness.Header{"Idempotency-Key": "twice"})
	n.Put(t, "reused", "two", harness.Header{"Idempotency-Key": "twice"})
	lookUp("twice", "reused", "Applied")
	p.see("A different request with the same ID was refused")
	p.press("stale_owner")

	// Without a record, nothing proves that a request was not applied.
	for facts, want := range map[string]string{
		`decisions: [{outcome: "refused", code: "stale_owner"}]`:                    "unknown",
		`decisions: [{outcome: "applied", op: "seal"}], record: {state: "unknown"}`: "unknown",
		`decisions: [{outcome: "refused", applied: {revision: 3}}]`:                 "applied",
		`decisions: [], version: {revision: 3}, record: {state: "sealed"}`:          "applied",
	} {
		if got := eval[string](p, `import("./pages/refusals/wording.js").then((m) => m.describeRequest({`+facts+`}).outcome)`); got != want {
			t.Errorf("%s: got %s, want %s", facts, got, want)
		}
	}

	p.fill("[name=request]", "x") // the list waits while it has the focus
	for i := range 50 {
		conflict("noise", fmt.Sprint(i))
	}
	p.await(`document.querySelectorAll(".refusal").length == 50`)
	p.seeNo("stale_owner")
	p.press("Older")
	p.see("stale_owner", "app/web/config")
	p.pickOption("[name=code]", "Late writes")
	p.await(`document.querySelectorAll(".refusal").length == 1 && location.hash.includes("code=late")`)
	p.fill("[name=resource]", "app/")
	p.keys("\r")
	p.see("No refusal matches")
	p.visit("#/refusals?since=soon")
	p.see("Invalid request")
	p.pickOption("[name=since]", "Last hour")
	p.see("noise")

	p.press("Sign out")
	p.signIn(worker.Secret)
	p.see("put by worker-1")
	p.seeNo("noise")
}
