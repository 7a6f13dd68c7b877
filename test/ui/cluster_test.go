//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an operator who opens the console at a follower does not see an outage coming,
// or sees nothing once it is there.
func TestClusterPage(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3)
	leader := c.Leader()
	here, other := c.Others(leader)[0], c.Others(leader)[1]
	leader.Acquire(t, "jobs/report", nil, wire.Acquire{Holder: "worker-1", TTLMs: 600_000})
	p := open(t, here.URL+"/ui/#/cluster")
	p.signIn(addPrincipal(t, leader, "ops", "", "metrics", "read"))
	seeOnCard := func(n *harness.Node, pattern string) {
		t.Helper()
		p.await(fmt.Sprintf(`/%s/s.test(document.querySelector('[data-key=%q]').innerText)`, pattern, n.Name))
	}
	p.see("Healthy", "3 of 3 voters are ready")
	seeOnCard(c.Leader(), "Leader.*Ready")

	round := 0
	harness.Await(t, "the traffic of another node in all plots", func() bool {
		round++
		other.Put(t, "config", "v", nil)
		other.Get(t, "config")
		other.Put(t, "jobs/report", "without a token", nil)
		other.Acquire(t, fmt.Sprint("shards/", round), nil, wire.Acquire{Holder: "indexer", TTLMs: 1000})
		return eval[bool](p, `[...document.querySelectorAll(".plot dd")].filter((e) => parseFloat(e.innerText) > 0).length == 10 &&
			document.querySelectorAll(".plot path[d*=L]").length == 10`)
	})
	p.checkLooks("cluster")
	checkTrafficFigures(p)

	other.Pause() // a node that hangs must not hang the page
	p.see("Needs attention", "stops working if it loses one")
	seeOnCard(other, `No response.*Lag\s+[\d,]+ entr`)
	other.Kill()
	leader.Kill()
	p.see("No leader", "reaches 1 of 3 voters")
	seeOnCard(here, `Not ready.*Lag\s+Unknown`)
	p.checkLooks("cluster-outage")

	p.visit("#/locks")
	p.see("This may be out of date", "worker-1")
}

// If this fails, an operator who comes late to an outage can't open the console.
func TestClusterPageInLongOutage(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3, "--revocation-limit=1s")
	here := c.Leader()
	secret := addPrincipal(t, here, "ops", "", "metrics", "read")
	for _, n := range c.Others(here) {
		n.Kill()
	}
	harness.Await(t, "the end of the revocation limit", func() bool { return here.Status(t).LastContactMs > 1000 })
	p := open(t, here.URL+"/ui/#/cluster")
	p.signIn(secret)
	p.see("reaches 1 of 3 voters")
	p.do(chromedp.Reload())
	p.see("reaches 1 of 3 voters")

	p.visit("#/overview")
	p.see("1 thing needs attention", "No leader", "Unknown")
	p.checkLooks("overview-outage")

	p.visit("#/locks")
	p.see("can't check your rights")
	p.seeNo("Read-only")
	c.Others(here)[0].Start()
	p.see("Nobody holds a lock")
}

// checkTrafficFigures checks the arithmetic of the plots. Two nodes each do 200 writes in two
// seconds. Then they restart, and then the page misses a minute. Both must leave a gap.
func checkTrafficFigures(p *tab) {
	got := eval[string](p, `import("./pages/cluster/traffic.js").then(({Traffic}) => {
		const history = new Traffic();
		for (const [nowMs, writes] of [[0, [9, 9, 9]], [2000, [109, 209, 209]], [3000, [1, 1, 1]], [63000, [5, 5, 5]]]) {
			const traffic = {writes, reads: writes, logWrites: writes, grants: 0, refusals: 0, boundsMs: [50, 100]};
			history.add(["a", "b"].map((serverId) => ({serverId, traffic, status: {wallClock: {nowMs}}})), nowMs);
		}
		return history.points.map((p) => [p.writes, p.writesMedian, p.writesSlow]).join(" ");
	})`)
	if want := "200,50,99 ,, ,,"; got != want {
		p.t.Errorf("rate, median and 99th percentile are %q, want %q", got, want)
	}
}

// If this fails, an operator deletes keys although that frees no space.
func TestNearlyFullStore(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1, "--max-size", "32MiB").Nodes[0]
	awaitLevel2(t, n)
	harness.Decode[wire.Changed](t, n.Send(t, "PUT", "/v1/policies/app/", nil, map[string]int64{"retentionMs": 86_400_000}))
	n.Acquire(t, "jobs/report", nil, wire.Acquire{Holder: "worker-1", TTLMs: 600_000})
	for i := range 110 {
		n.Put(t, "app/large", fmt.Sprintf("%0*d", 250_000, i), nil)
	}
	p := open(t, n.URL+"/ui/#/cluster")
	p.see("The store is nearly full. Retained values take the most space. It has 1 key and 1 fence.")
}
