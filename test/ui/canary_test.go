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
	bad := commit(t, n.Client, "app/billing/", "Fewer workers", map[string]string{"workers": "0"})
	canary := wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: bad, Running: good, CheckFailure: "status <b>503</b>"}
	service.report(canary)

	const waiting = "2 other consumers wait with their previous values until it is healthy."
	const takeBack = "If the newest write is bad, take it back"
	accept := fmt.Sprintf("fencekv rollout accept --revision %d app/billing/", bad)
	p := open(t, n.URL+"/ui/")
	p.see("A change has not passed its health check yet", waiting, accept,
		"web-1 tries the change first, and has not passed its health check yet: status <b>503</b>")
	p.see("A change of app/billing/ is rolling out", "1 consumer of secrets/billing/ is not healthy yet")
	p.see(takeBack, "Accepting gives all consumers the values with which the canary fails")
	if text := p.text(); strings.Index(text, takeBack) > strings.Index(text, accept) {
		t.Errorf("the accept comes before the undo:\n%s", text)
	}
	p.checkLooks("overview-canary")
	p.visit("#/keys?key=app/billing/")
	p.see(takeBack)
	p.click(".rollout [aria-label^='Roll back']")
	p.see("Roll back app/billing/?", "This changes 1 key")
	p.press("Cancel")
	p.visit("#/overview")

	canary.State, canary.Sick, canary.Failed = wire.ConsumerRefused, true, bad
	canary.Reason, canary.CheckFailure = "fails its health check: status 503", ""
	service.report(canary)
	p.pollNow()
	p.see("1 thing needs attention", "web-1 tries the change first, and fails its health check", waiting, accept, "Roll back")
	p.visit("#/keys?key=app/billing/")
	p.see("1 refused · 2 waiting", waiting, accept)
	p.seeNo(takeBack) // the node now advises the undo
	p.checkLooks("rollout-canary")

	// The newest write is not the one with which the canary began to fail.
	last := commit(t, n.Client, "app/billing/", "A new host", map[string]string{"host": "db"})
	commit(t, n.Client, "app/billing/", "A password", map[string]string{"password": "x"})
	canary.Revision, canary.Failed = last+1, last
	service.report(canary)
	p.see("No undo is advised", "To find a change to undo, look at the changes of app/billing/")
}

// If this fails, the undo beside a failing canary takes back the wrong write, or none.
func TestCanaryIsRolledBack(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	service := &billing{t, n, map[string]uint64{}}
	good := commit(t, n.Client, "app/billing/", "First values", map[string]string{"workers": "4"})
	for _, name := range []string{"web-2", "web-1"} {
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: good, Running: good})
	}
	bad := commit(t, n.Client, "app/billing/", "Fewer workers", map[string]string{"workers": "0"})
	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: bad, Running: good, CheckFailure: "status 503"})
	p := open(t, n.URL+"/ui/")
	p.click(".findings [aria-label^='Roll back']")
	p.see("Roll back app/billing/?")
	p.save("Roll back", "the canary fails")
	if got := string(n.Get(t, "app/billing/workers").Body); got != "4" {
		t.Errorf("workers is %q after the rollback, want 4", got)
	}
}
