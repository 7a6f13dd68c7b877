//go:build linux

package ui

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// findingsText is the text of the Overview's findings and their headings, without times and ages.
const findingsText = `[...document.querySelectorAll("section:not(.attention, .recent) > h2, .findings > li")]
	.map((e) => e.innerText).join("\n").replace(/\n+/g, "\n")
	.replace(/(\w+ \d+, )?\d\d:\d\d:\d\d/g, "TIME").replace(/just now|\d[^\n·]* ago/g, "AGE")`

// seeFindings waits until the Overview has exactly these lines, and checks that a redraw keeps them.
func (p *tab) seeFindings(lines ...string) {
	p.t.Helper()
	want := strings.Join(lines, "\n")
	quoted, _ := json.Marshal(want)
	p.pollNow()
	p.await(fmt.Sprintf("%s == %s", findingsText, quoted))
	if got := eval[string](p, pollNow+", "+findingsText); got != want {
		p.t.Fatalf("after a redraw, the Overview says\n%s\nand not\n%s", got, want)
	}
}

// pollNow does what a return to the tab does. The Overview also draws its last results again.
const pollNow = `document.dispatchEvent(new Event("visibilitychange"))`

func (p *tab) pollNow() {
	p.t.Helper()
	eval[bool](p, pollNow)
}

// billing is the service of docs/setup/production.md. Its reports belong to a layer that on-call may not read.
type billing struct {
	t      *testing.T
	node   *harness.Node
	tokens map[string]uint64 // of the reports, by instance
}

func (b *billing) report(r wire.ConsumerReport) {
	b.t.Helper()
	r.Prefixes, r.Stages, r.HasCheck = []string{"app/billing/", "secrets/billing/"}, true, true
	key := "rollouts/secrets/billing/@consumers/" + r.Name
	text, err := json.Marshal(r)
	check(b.t, err)
	if b.tokens[r.Name] == 0 {
		b.tokens[r.Name] = register(b.t, b.node.Client, key, string(text)).Token
		return
	}
	harness.Decode[wire.Written](b.t, b.node.Put(b.t, key, string(text), harness.Header{wire.HeaderToken: fmt.Sprint(b.tokens[r.Name])}))
}

// beginRollout writes a change that stages give only to web-1. It returns its revision, and what kills its pipeline.
func (b *billing) beginRollout(previous uint64) (change uint64, kill func()) {
	t, n := b.t, b.node
	acquire := func(resource string) wire.Granted {
		return harness.Decode[wire.Granted](t, n.Acquire(t, resource, nil, wire.Acquire{Holder: "ci", TTLMs: 600_000}))
	}
	tree := acquire("app/billing/")
	pipeline := acquire(fmt.Sprint("rollouts/app/billing/@pipelines/", tree.Token))
	record := fmt.Sprintf(`{"phase":"rolling","holder":"ci","token":%d,"previous":%d,"changes":1,"keys":1,"reason":"More workers",`+
		`"stages":{"sizes":["1"],"number":1}}`, tree.Token, previous)
	txn := wire.Txn{Resource: "app/billing/", Tokens: []uint64{tree.Token}, Ops: []wire.TxnOp{
		{Op: wire.OpPut, Key: "app/billing/workers", Value: wire.MakeValue([]byte("900"))},
		{Op: wire.OpPut, Key: "rollouts/app/billing/@rollout", Value: wire.MakeValue([]byte(record))},
	}}
	change = harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", harness.Header{wire.HeaderReason: "More workers"}, txn)).Revision
	return change, func() {
		n.Release(t, pipeline.Resource, nil, pipeline.LeaseID)
		n.Release(t, tree.Resource, nil, tree.LeaseID)
	}
}

// If this fails, an Overview that stays open during an incident loses words, or tells on-call something false.
func TestOverviewThroughIncident(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	service := &billing{t, n, map[string]uint64{}}
	commit(t, n.Client, "secrets/billing/", "", map[string]string{"password": "hunter2"})
	good := commit(t, n.Client, "app/billing/", "First values", map[string]string{"workers": "4"})
	for _, name := range []string{"web-1", "web-2"} {
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: good, Running: good})
	}
	p := open(t, n.URL+"/ui/")
	alice := addPrincipal(t, n, "alice", "app/", "read", "write", "lock", "admin", "rollout")
	p.signIn(alice)
	p.see("This covers 1 folder")

	change, killPipeline := service.beginRollout(good)
	canary := wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: change, Running: good}
	service.report(canary)
	const (
		lastChange = "Last change: More workers\nadmin · AGE"
		counts     = "Consumers: 1 trying · 1 waiting (1 works with the previous values)"
		notPassed  = "web-1 has not passed its health check with the new values yet: (hidden)"
		needsRight = "To see why, you need the right “read” on rollouts/."
	)
	p.seeFindings("Rolling out", "Rolling out", "A change of app/billing/ is rolling out", lastChange, counts, "Abort", "Accept")

	canary.CheckFailure = "status 503"
	service.report(canary)
	p.seeFindings("Rolling out", "Rolling out", "A change of app/billing/ is rolling out", notPassed, needsRight, lastChange, counts, "Abort")
	p.see("A change has not passed its health check yet")

	killPipeline()
	const died = "The rollout is stuck: its pipeline has ended, or lost its lock."
	const correct = "To replace the change with a correction: run apply with the corrected files."
	p.seeFindings("Stuck", "The rollout of app/billing/ is stuck", notPassed, needsRight, died,
		"web-1 has not passed its health check yet, so the change may be bad.", "To undo it: abort the rollout of app/billing/.",
		correct, "To continue the rollout: run the same apply again.",
		lastChange, counts, "Abort")

	canary.State, canary.Sick, canary.Failed = wire.ConsumerRefused, true, change
	canary.Reason, canary.CheckFailure = "fails its health check: status 503", ""
	service.report(canary)
	p.seeFindings("Unhealthy", "web-1 fails its health check after a change of app/billing/", needsRight,
		"Caused by this change:", "app/billing/workers: More workers", "admin · AGE · 1 failing and 0 working with it",
		"To undo it: abort the rollout of app/billing/.", "Accepting the rollout would give all consumers a change that has failed.",
		died, correct, "Consumers: 1 refused · 1 waiting (1 works with the previous values)", "Abort")

	p.press("Abort")
	p.see("counts as a hotfix")
	p.save("Abort", "it fails")
	undone := harness.Decode[wire.RolloutStatus](t, n.Send(t, "GET", "/v1/rollouts/app/billing/", nil, nil)).Revision
	for _, name := range []string{"web-1", "web-2"} {
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: undone, Running: undone})
	}
	p.seeFindings("Ended in the last day", "Rolled back", "A change of app/billing/ was undone",
		"The rollout “More workers” of admin was aborted by alice (TIME).", "it fails",
		"If the files still have the change, revert or correct it.")
	p.checkLooks("overview-ended")

	// The folder's page and the command say which values a failing instance has, whatever the rights.
	lock := harness.Decode[wire.Granted](t, n.Acquire(t, "app/billing/", nil, wire.Acquire{Holder: "kim", TTLMs: 600_000}))
	last := commit(t, n.Client, "app/billing/", "Fewer workers", map[string]string{"workers": "0"}, lock.Token)
	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: last, Running: undone, CheckFailure: "status 503"})
	p.visit("#/keys?key=app/billing/")
	p.see("has not passed its health check yet: (hidden)", "you need the right “read” on rollouts/.")
	p.seeConsumer("web-1 Trying has not passed its health check yet: (hidden)")
	status := startShell(t)(fmt.Sprintf("FENCEKV_AUTH_TOKEN=%s fencekv rollout status app/billing/ --addr %s", alice, n.URL))
	if want := `(?s)the right read on rollouts/\n.*web-1 +trying +none +has not passed`; !regexp.MustCompile(want).MatchString(status) {
		t.Errorf("the status doesn't match %s:\n%s", want, status)
	}
}

// If this fails, the console shows the node's placeholder as the reason for an abort.
func TestAbortWithoutReason(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	good := commit(t, n.Client, "app/billing/", "First values", map[string]string{"workers": "4"})
	_, killPipeline := (&billing{t: t, node: n}).beginRollout(good)
	killPipeline()
	stuck := harness.Decode[wire.RolloutStatus](t, n.Send(t, "GET", "/v1/rollouts/app/billing/", nil, nil)).Rollout
	harness.Decode[wire.Committed](t, n.Send(t, "POST", wire.RouteAbort+"app/billing/", nil, wire.EndRollout{Token: stuck.Token}))
	p := open(t, n.URL+"/ui/")
	p.see("rollback to revision")
	p.seeNo("it was aborted")
}
