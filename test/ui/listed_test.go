//go:build linux

package ui

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// team has a tab of an administrator, and one of the person on call, who may not read the passwords.
type team struct{ admin, oncall *tab }

func startProtected(t *testing.T) *harness.Node {
	t.Helper()
	n := harness.StartProtected(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	return n
}

func signInTeam(t *testing.T, n *harness.Node) team {
	t.Helper()
	both := team{open(t, n.URL+"/ui/"), open(t, n.URL+"/ui/")}
	both.admin.signIn(n.Client.Secret)
	both.oncall.signIn(addPrincipal(t, n, "oncall", "app/", "read", "write", "lock", "admin", "rollout"))
	return both
}

// look runs a check for both people on each of some pages. They stay on the last one.
func (both team) look(check func(p *tab), routes ...string) {
	for _, p := range []*tab{both.admin, both.oncall} {
		for _, route := range routes {
			p.visit(route)
			check(p)
		}
	}
}

// seeListed waits until the page lists exactly these changes. Each is "KEYS: REASON, COUNTS, BUTTONS".
func (p *tab) seeListed(changes ...string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`String([...document.querySelectorAll(".listed > li")].map((e) =>
		e.innerText.replace(/\n+[^\n]* · /, ", ").replace(/\n+/g, ", ")).map((text) => "[" + text + "]")) == %q`, bracket(changes)))
}

func bracket(texts []string) (all string) {
	for _, text := range texts {
		all += ",[" + text + "]"
	}
	return all[min(1, len(all)):]
}

// seeConsumer waits until the folder's page has this line for a consumer, before its time.
func (p *tab) seeConsumer(line string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`[...document.querySelectorAll("[aria-label=Consumers] > li")]
		.some((e) => e.innerText.replace(/\s+/g, " ").replace(/ \d\d:\d\d:\d\d$/, "") == %q)`, line))
}

func (p *tab) seeNoAdvisedUndo() {
	p.t.Helper()
	p.see("No undo is advised")
	p.await(`!document.querySelector(":is(.findings, .rollout) [aria-label^='Roll back']")`)
}

func putNow(t *testing.T, n *harness.Node, key, value, reason string) uint64 {
	t.Helper()
	return harness.Decode[wire.Written](t, n.Put(t, key, value, harness.Header{wire.HeaderNow: "true", wire.HeaderReason: reason})).Revision
}

// If this fails, the Overview undoes a colleague's harmless write, and hides that the whole service is down.
func TestAllFailAndBothChangesAreListed(t *testing.T) {
	t.Parallel()
	n := startProtected(t)
	service := startWebService(t, n)
	both := signInTeam(t, n)
	setBroken := func(isBroken bool) {
		for i := range service.isBroken {
			service.isBroken[i].Store(isBroken)
		}
	}
	// The value passes its canary, and does its harm later. The next write comes before the service counts as down.
	commit(t, n.Client, "app/", "More workers", map[string]string{"workers": "12"})
	harness.Await(t, "the value to pass everywhere", func() bool { return statusOf(t, n, "app/").Counts.Healthy == 3 })
	setBroken(true)
	commit(t, n.Client, "app/", "A new <b>host</b>", map[string]string{"host": "new"})
	harness.Await(t, "a failed canary, and two sick consumers that wait", func() bool {
		counts := statusOf(t, n, "app/").Counts
		return counts.Refused == 1 && counts.StillFailing == 2
	})

	both.look(func(p *tab) {
		p.see("3 consumers of", "fail their health checks", "1 refused · 2 waiting. All 3 fail")
		p.seeListed("app/host: A new <b>host</b>, 1 failing and 0 working with it, Take back",
			"app/workers: More workers, 3 failing and 0 working with it, Take back")
		p.seeNoAdvisedUndo()
		p.seeNo("wait with their previous values")
	}, "#/keys?key=app/", "#/overview")
	both.admin.visit("#/keys?key=app/")
	both.admin.see("Fails", "lacks app/host (waits for a canary)")
	both.admin.checkLooks("rollout-listed")

	p := both.oncall
	p.see("1 thing needs attention")
	p.checkLooks("overview-listed")
	p.click("[aria-label='Take back: the change of app/host']")
	p.await(`/Update\s+host\b.*new.*old/s.test(document.querySelector(".tree-diff").innerText)`)
	p.press("Cancel")
	p.click("[aria-label='Take back: the change of app/workers']")
	p.see("This changes 1 key")
	p.await(`/Update\s+workers\b.*12.*4/s.test(document.querySelector(".tree-diff").innerText)`)
	p.checkLooks("listed-preview")
	p.save("Roll back", "too many")
	setBroken(false)
	service.await(3, webSettings{4, "new"})
	p.see("No problem in the part that was checked")
}

// If this fails, on-call is told to undo a kill switch because one machine is broken.
func TestBrokenMachineGetsNoUndo(t *testing.T) {
	t.Parallel()
	n := startProtected(t)
	service := startWebService(t, n)
	both := signInTeam(t, n)
	service.isBroken[0].Store(true)
	putNow(t, n, "app/host", "off", "Kill switch")
	both.look(func(p *tab) {
		p.see("web-1 of", "fails its health check")
		p.seeListed("app/host: Kill switch, 1 failing and 2 working with it, Take back")
		p.seeNoAdvisedUndo()
	}, "#/keys?key=app/", "#/overview")

	// A new password is a change like any other, but only for those who may read it.
	putNow(t, n, "secrets/app/host", "hunter2", "Rotate")
	both.admin.see("secrets/app/host: Rotate")
	both.oncall.see("To see all changes, you need the right “read”")
	both.oncall.seeNo("Rotate")
	both.oncall.seeNoAdvisedUndo()
	both.admin.click("[aria-label='Take back: the change of secrets/app/host']")
	both.admin.see("Roll back secrets/app/?", "The value is hidden")
	both.admin.seeNo("hunter2")
}

// startBilling has three healthy instances, and returns the revision of their values.
func startBilling(t *testing.T, n *harness.Node) (*billing, uint64) {
	t.Helper()
	service := &billing{t, n, map[string]uint64{}}
	commit(t, n.Client, "secrets/billing/", "", map[string]string{"password": "hunter2"})
	good := commit(t, n.Client, "app/billing/", "First values", map[string]string{"workers": "4", "log": "info"})
	for _, name := range []string{"web-3", "web-2", "web-1"} {
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: good, Running: good})
	}
	return service, good
}

// If this fails, a harmless write hides that a rollout fails, and on-call gives its change to all consumers.
func TestLaterWriteHidesNoFailure(t *testing.T) {
	t.Parallel()
	n := startProtected(t)
	service, good := startBilling(t, n)
	both := signInTeam(t, n)
	change, killPipeline := service.beginRollout(good)
	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: change, Running: good})
	service.report(wire.ConsumerReport{
		Name: "web-1", State: wire.ConsumerRefused, Revision: change, Running: good, Failed: change, Sick: true, Reason: "fails its health check: 503",
	})
	killPipeline()
	lock := harness.Decode[wire.Granted](t, n.Acquire(t, "app/billing/", nil, wire.Acquire{Holder: "kim", TTLMs: 600_000}))
	header := harness.Header{wire.HeaderToken: fmt.Sprint(lock.Token), wire.HeaderNow: "true", wire.HeaderReason: "Log more"}
	harmless := harness.Decode[wire.Written](t, n.Put(t, "app/billing/log", "debug", header)).Revision
	n.Release(t, lock.Resource, nil, lock.LeaseID)
	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: harmless, Running: good, Failed: change})
	for _, name := range []string{"web-2", "web-3"} {
		held := []uint64{change}
		service.report(wire.ConsumerReport{Name: name, State: wire.ConsumerHealthy, Revision: harmless, Running: harmless, Held: held, RunningHeld: held})
	}

	both.look(func(p *tab) {
		p.see("1 trying · 2 waiting (2 work with the previous values). 1 consumer fails")
		p.see("web-1 fails its health check", "app/billing/workers: More workers")
		p.seeNo("is not healthy yet")
		p.await(`!document.querySelector("[data-key=Accept]")`)
	}, "#/overview", "#/keys?key=app/billing/")
	both.admin.seeConsumer("web-1 Trying Fails fails its health check: 503")
	p := both.oncall
	p.seeConsumer("web-1 Trying Fails")
	p.seeConsumer("web-2 Waiting Works lacks app/billing/workers (waits for its stage)")
	p.checkLooks("rollout-later-write")

	// Once it has failed with both changes, nothing shows which one is bad.
	service.report(wire.ConsumerReport{
		Name: "web-1", State: wire.ConsumerRefused, Revision: harmless, Running: good, Failed: change, Sick: true, Reason: "fails its health check: 503",
	})
	both.look(func(p *tab) {
		p.seeListed("app/billing/log: Log more, 1 failing and 2 working with it, Take back",
			"app/billing/workers: More workers, 1 failing and 0 working with it, Abort its rollout")
		p.seeNoAdvisedUndo()
		p.await(`!document.querySelector("[data-key=Accept]")`)
	}, "#/keys?key=app/billing/", "#/overview")
	p.checkLooks("overview-later-write")
	p.press("Abort its rollout")
	p.see("Abort the rollout of app/billing/?", "900", "Later changes stay")
	p.save("Abort", "it fails")
	if got := string(n.Get(t, "app/billing/workers").Body) + " " + string(n.Get(t, "app/billing/log").Body); got != "4 debug" {
		t.Errorf("the workers and the log level are %q after the abort", got)
	}
}

// If this fails, on-call can't tell which consumers work, or is advised an accept that spreads a failed write.
func TestNoAcceptOverAFailure(t *testing.T) {
	t.Parallel()
	n := startProtected(t)
	service, good := startBilling(t, n)
	both := signInTeam(t, n)
	bad := commit(t, n.Client, "app/billing/", "No workers", map[string]string{"workers": "0"})
	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerTrying, Revision: bad, Running: good})
	both.look(func(p *tab) {
		p.see("1 trying · 2 waiting")
		p.seeConsumer("web-1 Trying")
		p.seeConsumer("web-2 Waiting Works lacks app/billing/workers (waits for a canary)")
		p.seeConsumer("web-3 Waiting Works lacks app/billing/workers (waits for a canary)")
	}, "#/keys?key=app/billing/")

	service.report(wire.ConsumerReport{Name: "web-1", State: wire.ConsumerRefused, Revision: bad, Running: good, Failed: bad, Reason: "too few"})
	harness.Await(t, "a failed canary", func() bool {
		return slices.ContainsFunc(statusOf(t, n, "app/billing/").Canaries, func(c wire.Canary) bool { return c.HasFailed() })
	})
	harmless := commit(t, n.Client, "app/billing/", "Log more", map[string]string{"log": "debug"})
	both.look(func(p *tab) {
		p.see("A later write can't be accepted, because that would also release what has failed: app/billing/workers",
			"If you are sure that the values of app/billing/workers are good", "To undo only that")
		p.seeNo(fmt.Sprint("--revision ", harmless))
	}, "#/keys?key=app/billing/", "#/overview")
	both.oncall.checkLooks("overview-no-accept")
}
