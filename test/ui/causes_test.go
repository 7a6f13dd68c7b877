//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, one bad default fills the first page with buttons, most of which undo good changes.
func TestOneCauseIsOneCard(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	services := []string{"cfg/dev/api/", "cfg/dev/web/", "cfg/prod/api/", "cfg/prod/web/", "cfg/prod/worker/"}
	commit(t, n.Client, "cfg/defaults/", "First values", map[string]string{"timeout": "10s", "log": "info"})
	var ran uint64
	for _, own := range services {
		commit(t, n.Client, own, "First values", map[string]string{"password": "leaked"})
		ran = commit(t, n.Client, own, "Rotate the password", map[string]string{"password": "rotated"})
	}
	report := func(own, state string, revision, running, failed uint64) {
		register(t, n.Client, "rollouts/"+own+"@consumers/1", fmt.Sprintf(
			`{"name":%q,"prefixes":["cfg/defaults/",%q],"state":%q,"revision":%d,"running":%d,"failed":%d,"reason":"timeout is not a duration"}`,
			own[len("cfg/"):]+"1", own, state, revision, running, failed))
	}
	bad := commit(t, n.Client, "cfg/defaults/", "Wait less", map[string]string{"timeout": "soon"})
	last := commit(t, n.Client, "cfg/defaults/", "Log more", map[string]string{"log": "debug"})
	for _, own := range services {
		report(own, "refused", last, ran, bad)
	}
	p := open(t, n.URL+"/ui/")
	p.hurry()
	p.signIn(addPrincipal(t, n, "team", "cfg/prod/api/", "read", "write", "lock"))
	p.see("1 thing needs attention", "No undo is advised, because you may not read")
	p.seeNo("Wait less")
	p.seeListed()
	p.press("Sign out")

	p.signIn(addPrincipal(t, n, "oncall", "cfg/", "read", "write", "lock"))
	p.see("1 thing needs attention", "5 consumers of 5 folders fail")
	p.seeListed("cfg/defaults/log: Log more, 5 failing and 0 working with it, Take back",
		"cfg/defaults/timeout: Wait less, 5 failing and 0 working with it, Take back")
	p.checkLooks("overview-cause")
	p.visit("#/keys?key=cfg/prod/api/")
	p.seeListed("cfg/defaults/log: Log more, 1 failing and 0 working with it, Take back",
		"cfg/defaults/timeout: Wait less, 1 failing and 0 working with it, Take back")
	p.checkLooks("rollout-cause")
	p.click("[aria-label='Take back: the change of cfg/defaults/timeout']")
	p.see("Roll back cfg/defaults/?", "This changes 1 key", "All other changes stay", "soon", "10s")
	p.checkLooks("rollout-undo")
	p.save("Roll back", "it is refused")
	for key, want := range map[string]string{"cfg/defaults/timeout": "10s", "cfg/defaults/log": "debug", "cfg/prod/api/password": "rotated"} {
		if got := string(n.Get(t, key).Body); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}

	ran = commit(t, n.Client, "cfg/defaults/", "Log less", map[string]string{"log": "info"})
	commit(t, n.Client, "cfg/prod/api/", "More workers", map[string]string{"workers": "8"})
	last = commit(t, n.Client, "cfg/defaults/", "Wait longer", map[string]string{"timeout": "long"})
	for _, own := range services {
		report(own, "healthy", last, last, 0)
	}
	report("cfg/prod/api/", "refused", last, ran, last)
	p.visit("#/overview")
	p.see("1 thing needs attention", "cfg/prod/api/workers: More workers", "cfg/defaults/timeout: Wait longer")
	p.seeNoAdvisedUndo()
	p.checkLooks("overview-suspects")
}

// If this fails, consumers that are down seem to run on with their previous values.
func TestCrashIsNoRefusal(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	good := commit(t, n.Client, "shop/", "First values", map[string]string{"timeout": "10s"})
	bad := commit(t, n.Client, "shop/", "Wait less", map[string]string{"timeout": "soon"})
	var reports []wire.Granted
	for _, name := range []string{"web-1", "web-2"} {
		report := fmt.Sprintf(`{"name":%q,"prefixes":["shop/"],"state":"refused","revision":%d,"running":%d,"startedMs":1}`, name, bad, good)
		response := n.Acquire(t, "rollouts/shop/@consumers/"+name, nil, wire.Acquire{Holder: name, TTLMs: 600_000, Value: &report})
		reports = append(reports, harness.Decode[wire.Granted](t, response))
	}
	p := open(t, n.URL+"/ui/")
	p.hurry()
	p.see("2 consumers of shop/ fail", "Refused")
	n.Release(t, reports[0].Resource, nil, reports[0].LeaseID)
	p.see("2 consumers of shop/ fail, 1 of them has crashed")
	n.Release(t, reports[1].Resource, nil, reports[1].LeaseID)
	p.see("2 consumers of shop/ have crashed", "Crashed")
}

// If this fails, an outage looks like a refusal of values.
func TestSicknessIsNoRefusal(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	revision := commit(t, n.Client, "shop/", "First values", map[string]string{"timeout": "10s"})
	for _, name := range []string{"web-1", "web-2"} {
		register(t, n.Client, "rollouts/shop/@consumers/"+name, fmt.Sprintf(
			`{"name":%q,"prefixes":["shop/"],"state":"refused","revision":%d,"running":%[2]d,"sick":true}`, name, revision))
	}
	p := open(t, n.URL+"/ui/")
	p.hurry()
	p.see("2 consumers of shop/ fail their health checks", "Unhealthy")
	p.visit("#/keys?key=shop/")
	p.see("web-1", "fails its health check")
}
