//go:build linux

package ui

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a write waits for its canary in silence, or on-call learns only how to give a bad value to all.
func TestCanaryOfAWrite(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	service := &billing{t, n, map[string]uint64{}}
	good := commit(t, n.Client, "app/billing/", "First values", map[string]string{"workers": "4"})
	for _, name := range []string{"web-3", "web-2", "web-1"} {
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: good, Running: good})
	}
	bad := commit(t, n.Client, "app/billing/", "Fewer workers", map[string]string{"workers": "0", "pool": "1"})
	canary := wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: bad, Running: good, CheckFailure: "status <b>503</b>"}
	service.report(canary)

	const waiting = "2 other consumers wait with their previous values."
	const takeBack = "To return to the last good values"
	const keys = "Keys: app/billing/pool, app/billing/workers"
	const failed = "A change of app/billing/ has failed at its canary"
	accept := fmt.Sprintf("fencekv rollout accept --revision %d app/billing/", bad)
	p := open(t, n.URL+"/ui/")
	p.see("A change has not passed its health check yet", waiting, keys, accept,
		"web-1 tries the change first, and has not passed its health check yet: status <b>503</b>")
	p.see("A change of app/billing/ is rolling out", "1 consumer of secrets/billing/ is not healthy yet")
	p.see("Accepting gives all consumers the values with which the canary fails")
	if text := p.text(); strings.Contains(text, "Roll back") {
		t.Errorf("an undo is advised while the canary may be warming up:\n%s", text)
	}
	p.checkLooks("overview-canary")

	canary.State, canary.Sick, canary.Failed = wire.ConsumerRefused, true, bad
	canary.Reason, canary.CheckFailure = "fails its health check: status 503", ""
	service.report(canary)
	p.pollNow()
	p.see("1 thing needs attention", "web-1 fails its health check after a change of app/billing/",
		"web-1 tries the change first, and fails its health check", "app/billing/pool, app/billing/workers: Fewer workers",
		waiting, accept, "To undo only that")
	if text := p.text(); strings.Index(text, "To undo only that") > strings.Index(text, accept) {
		t.Errorf("the accept comes before the undo:\n%s", text)
	}
	p.checkLooks("overview-canary-failed")
	p.visit("#/keys?key=app/billing/")
	p.see("1 refused · 2 waiting", waiting, accept, "To undo only that")
	p.await(`document.querySelectorAll(".rollout button").length == 1`) // one failure has one way back
	p.checkLooks("rollout-canary")
	p.click(".rollout [aria-label^='Roll back']")
	p.see("Roll back app/billing/?", "This changes 2 keys")
	p.press("Cancel")

	// No running consumer refuses anything, and the failure must still be told, once.
	n.Send(t, "POST", fmt.Sprintf("/v1/revoke/rollouts/secrets/billing/@consumers/web-1?token=%d", service.tokens["web-1"]), nil, nil)
	p.visit("#/overview")
	p.see("1 thing needs attention", failed, "web-1 has tried the change first", "may try the write", takeBack)
	p.checkLooks("overview-canary-lost")
	p.press(failed)
	p.see("Refused", "web-1 has tried the change first", keys, takeBack)
	p.checkLooks("rollout-canary-lost")
}

// If this fails, the rollback beside a failing canary undoes a colleague's write, or restores an earlier bad value.
func TestCanaryIsRolledBack(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	service := startWebService(t, n)
	commit(t, n.Client, "app/", "No workers", map[string]string{"workers": "0"})
	harness.Await(t, "a refusal", func() bool { return statusOf(t, n, "app/").State == wire.RolloutRefused })
	commit(t, n.Client, "app/", "A new host", map[string]string{"host": "new"})
	service.await(3, webSettings{4, "new"}) // also the canary, without the value that it refuses
	commit(t, n.Client, "app/", "Another try", map[string]string{"workers": "-1"})

	p := open(t, n.URL+"/ui/")
	p.see("1 thing needs attention", "tries later writes without the failed writes, and refuses the values: ", "too <b>few</b> workers")
	p.checkLooks("overview-second-canary")
	if buttons := eval[int](p, `document.querySelectorAll(".findings [aria-label^='Roll back']").length`); buttons != 1 {
		t.Errorf("the page offers %d rollbacks, want 1:\n%s", buttons, p.text())
	}
	p.click(".findings [aria-label^='Roll back']")
	p.see("Roll back app/?", "This changes 1 key")
	p.save("Roll back", "the canary fails")
	service.await(3, webSettings{4, "new"})
	p.see("Nothing needs attention")
}
