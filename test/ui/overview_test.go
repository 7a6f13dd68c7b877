//go:build linux

package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, the first page misses a problem, or calls something well that it has not seen.
func TestOverview(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	var broken atomic.Value // a path
	node := proxy.HTTP(n.URL)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == broken.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	p := open(t, front.URL+"/ui/")
	p.signIn(n.Client.Secret)
	p.see("Nothing needs attention", "No changes on record", "No credential expires within 14 days.", "No folder has a quota.")
	p.seeNo("story")
	p.checkLooks("overview-calm")
	for path, check := range map[string]string{
		wire.RouteClusterHealth: "Cluster", wire.RouteRollouts: "Changes", wire.RouteDecisions: "Late writes",
		wire.RoutePolicies: "Quotas", wire.RouteStatus: "Credentials",
	} {
		broken.Store(path)
		p.press("Refresh")
		p.await(fmt.Sprintf(`document.querySelector('[data-key=%q] .badge').innerText == "Unknown"`, check))
		p.see("Not everything could be checked")
	}
	broken.Store("")

	dana := n.Client
	dana.Secret = addPrincipal(t, n, "dana", "", "read", "write", "lock")
	commit(t, dana, "search/", "Add two shards", map[string]string{"shards/1": "a", "shards/2": "b"})
	harness.Decode[wire.Changed](t, n.Send(t, "PUT", "/v1/policies/search/", nil, map[string]int{"maxKeys": 2}))
	first := commit(t, dana, "shop/", "First rollout", map[string]string{"timeout": "10s", "workers": "4"})
	var begun, edit uint64 // of the first and the last part
	for _, key := range []string{"shop/retry", "shop/timeout"} {
		part := wire.Txn{Resource: "shop/", Ops: []wire.TxnOp{{Op: wire.OpPut, Key: key, Value: wire.MakeValue([]byte("soon"))}}}
		header := harness.Header{wire.HeaderChangeID: "fix", wire.HeaderReason: "Quick fix for slow downloads"}
		edit = harness.Decode[wire.Committed](t, dana.Send(t, "POST", "/v1/txn", header, part)).Revision
		begun = cmp.Or(begun, edit)
	}
	register(t, n.Client, "rollouts/shop/@consumers/1", fmt.Sprintf(
		`{"name":"web-1","prefixes":["shop/"],"state":"refused","revision":%d,"running":%d,"reason":"timeout is not a duration"}`, edit, first))
	late := harness.Decode[wire.Granted](t, dana.Acquire(t, "jobs/report", nil, wire.Acquire{Holder: "worker-1", TTLMs: 600_000}))
	dana.Release(t, late.Resource, nil, late.LeaseID)
	dana.Acquire(t, "jobs/report", nil, wire.Acquire{Holder: "worker-2", TTLMs: 600_000})
	dana.Put(t, "jobs/report", "late", harness.Header{wire.HeaderToken: fmt.Sprint(late.Token)})
	billing := addExpiring(t, n, "billing", "shop/workers", 60*time.Hour)
	p.press("Refresh")
	p.see("4 things need attention", "web-1 of shop/ fails", "timeout is not a duration", "The quota of search/ is full",
		"worker-1 (as dana) tried to write jobs/report without holding its lock", "A secret of billing expires in 2 days", "Add two shards")
	p.see("1 credential expires within 14 days.", "1 quota is full or nearly full.", "1 write from a former lock holder")
	p.seeNo("does not respond")
	p.seeNo(fmt.Sprint(edit))
	p.seeNo(fmt.Sprint(begun))
	eval[bool](p, `!document.activeElement.blur()`)
	p.checkLooks("overview")

	eval[bool](p, `addEventListener("copy", (e) => window.copied = e.clipboardData.getData("text")), true`)
	eval[bool](p, fmt.Sprintf(`document.querySelector('.recent li[data-key="%d"] .copy').focus(), true`, edit))
	p.keys("\r")
	p.await(fmt.Sprintf(`copied == "%d"`, edit))

	p.press("Take back")
	p.see("This changes 2 keys", "It takes back only what is shown below")
	p.press("Cancel")

	for secret, texts := range map[string][]string{
		billing: {"1 thing needs attention", "Your credential expires in 2 days", "First rollout", "Checked only shop/workers."},
		addPrincipal(t, n, "team", "team/", "read"):   {"No problem in the part that was checked", "Checked only team/.", "needs the right “metrics”"},
		addPrincipal(t, n, "sensor", "team/", "lock"): {"No problem in the part that was checked", "needs the right “read”"},
		addPrincipal(t, n, "ops", "", "metrics"):      {"2 things need attention", "needs the right “read”"},
	} {
		p.press("Sign out")
		p.signIn(secret)
		p.see(texts...)
		p.seeNo("Checking")
		for _, text := range []string{"Unknown", "Quick fix", "worker-1", "Access"} {
			p.seeNo(text)
		}
	}
}

// If this fails, a consumer that runs on without its credential vanishes from the console.
func TestDroppedConsumer(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	revision := commit(t, n.Client, "shop/", "First rollout", map[string]string{"timeout": "10s"})
	report := fmt.Sprintf(`{"name":"web-4","prefixes":["shop/"],"state":"healthy","revision":%d,"startedMs":1}`, revision)
	n.Acquire(t, "rollouts/shop/@consumers/4", nil, wire.Acquire{Holder: "web-4", TTLMs: 1000, Value: &report, Replace: true})
	p := open(t, n.URL+"/ui/")
	p.hurry()
	p.press("1 consumer stopped reporting on shop/")
	p.see("web-4", "Dropped", "1 dropped")
}

// If this fails, internal names crowd out those of the user, or can't be looked at.
func TestInternalNames(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	names := []string{"shop/job"}
	for i := range 55 { // more than a page of locks
		names = append(names, fmt.Sprint("rollouts/shop/job/", i))
	}
	for _, name := range names[:2] {
		n.Put(t, name, "1", nil)
	}
	for _, name := range names {
		n.Acquire(t, name, nil, wire.Acquire{Holder: "kim", TTLMs: 600_000})
	}
	for _, name := range names[:2] {
		n.Put(t, name, "without a token", nil)
	}
	p := open(t, n.URL+"/ui/")
	for _, name := range []string{"overview", "timeline", "locks", "keys", "refusals"} {
		p.visit("#/" + name)
		p.see("shop/")
		if text := p.text(); strings.Contains(text, "rollouts/") {
			t.Errorf("%s shows internal names:\n%s", name, text)
		}
		p.click("#internal")
		p.see("rollouts/")
		p.click("#internal")
	}
	p.visit("#/locks?prefix=rollouts/")
	p.see("rollouts/shop/job/0")
}

// addExpiring creates a reader of a prefix, and returns a secret for it that expires after some time.
func addExpiring(t *testing.T, n *harness.Node, name, prefix string, after time.Duration) string {
	t.Helper()
	addPrincipal(t, n, name, prefix, "read")
	secret := wire.NewSecret()
	credential := credentialOf(name, secret)
	credential.Expires = time.Now().Add(after)
	changeAccess(t, n, wire.AccessChange{Credentials: []wire.Credential{credential}})
	return secret.Text
}

// If this fails, the console undoes only a harmless change, and leaves the bad one before it.
func TestRollBackToTheLastHealthyKeys(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	good := commit(t, n.Client, "shop/", "first", map[string]string{"timeout": "10s"})
	bad := commit(t, n.Client, "shop/", "hurry", map[string]string{"timeout": "soon"})
	last := commit(t, n.Client, "shop/", "harmless", map[string]string{"motd": "hello"})
	report := fmt.Sprintf(`{"name":"web","prefixes":["shop/"],"state":"refused","revision":%d,"running":%d,"failed":%d}`, last, good, bad)
	n.Acquire(t, "rollouts/shop/@consumers/1", nil, wire.Acquire{Holder: "web", TTLMs: 600_000, Value: &report, Replace: true})
	p := open(t, n.URL+"/ui/")
	p.seeListed("shop/motd: harmless, 1 failing and 0 working with it, Take back", "shop/timeout: hurry, 1 failing and 0 working with it, Take back")
	p.click("[aria-label='Take back: the change of shop/timeout']")
	p.save("Roll back", "it is refused")
	if got := string(n.Get(t, "shop/timeout").Body); got != "10s" {
		t.Errorf("the timeout is %s", got)
	}
}
