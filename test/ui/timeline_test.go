//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the story ignores the rights of its user, or the chart leaves a part of it out.
func TestTimelineStory(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Leader()
	p := open(t, n.URL+"/ui/#/timeline")
	p.signIn(addPrincipal(t, n, "team", "team/", "read", "write", "lock"))
	p.see("No locks on record yet")
	p.click("#story")
	p.see("team/demo/report-", "A late write of worker A", "worker B had taken over", "silent for at least", "(worker B) deleted", "(worker B) released")
	p.await(`document.activeElement.id == "story" && document.querySelector(".tl-silence")`)
	p.await(`[...document.querySelectorAll(".tl-names strong")].map((e) => e.innerText).join() == "worker A,worker B,The store"`)
	p.await(`["granted", "written", "expired", "late"].every((kind) => document.querySelector(".tl-mark.tl-" + kind))`)
	p.await(`/stale_owner.*Enforced token\d+.*Sent byteam/.test(document.querySelector("[data-key=Evidence]").textContent)`)
	p.checkLooks("timeline-story")

	p.press("Sign out")
	p.signIn(addPrincipal(t, n, "reader", "team/", "read"))
	p.visit("#/timeline")
	p.see("Recent late writes")
	p.seeNo("Run the late-worker story")
	p.checkLooks("timeline-overview")
	p.press("team/demo/report-")
	p.see("A late write of worker A")

	// "What to do" leads to this page, which shares the console's styles.
	help := open(t, n.URL+"/problems/stale_owner")
	help.await(`getComputedStyle(document.documentElement).colorScheme == "light dark"`)
	help.see("enforcedBy says")

	p.press("Go live")
	p.see("Live")
	n.Kill()
	p.seeNo("Live")
}

// If this fails, an operator draws wrong conclusions about an incident, or can't get back to it.
func TestTimelineIncident(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Leader()
	lock := func(resource, holder string) wire.Granted {
		return harness.Decode[wire.Granted](t, n.Acquire(t, resource, nil, wire.Acquire{Holder: holder, TTLMs: 600_000}))
	}
	write := func(key string, lease wire.Granted, times int) {
		for range times {
			n.Put(t, key, "x", harness.Header{"Fence-Token": fmt.Sprint(lease.Token)})
		}
	}
	migration := lock("billing/", "<b>migration</b>\u202e")
	write("billing/eu", migration, 1)
	n.Send(t, "POST", "/v1/revoke/billing/", harness.Header{"Change-Reason": "it hangs"}, nil)
	eu, us := lock("billing/eu", "invoicer-7d9f8b6c5-x2kqp"), lock("billing/us", "invoicer-7d9f8b6c5-m4wzt")
	write("billing/us", us, 12)
	write("billing/eu", migration, 3)

	p := open(t, n.URL+"/ui/#/timeline?resource=billing")
	p.press("Try the prefix billing/")
	p.see("A late write of <b>migration</b>‹U+202E›", "refused 3 times", "complete since")
	p.seeNo("\u202e")
	p.await(`document.querySelector(".tl-forgotten") && !document.querySelector(".tl-silence")`)
	p.click(".tl-mark.tl-revoked")
	p.see("it hangs")
	p.press("revoked the lock")

	n.Send(t, "POST", "/v1/restore", nil, string(n.Send(t, "GET", "/v1/backup", nil, nil).Body))
	write("billing/eu", eu, 1)
	p.see("restored a backup", "the store had been restored", "it hangs")
	p.await(`document.activeElement.textContent.includes("revoked the lock")`)
	p.checkLooks("timeline-incident")

	for i := range 15 {
		n.Release(t, "billing/eu", nil, lock("billing/eu", fmt.Sprint("cron-", i%5)).LeaseID)
	}
	p.await(`!document.querySelector(".tl-late")`)
	p.checkLooks("timeline-busy")
	p.click("#earlier")
	p.see("restored a backup")
	p.seeNo("cron-")
	p.click("#later")
	p.see("cron-4")
	p.visit("#/timeline?resource=billing/&until=1")
	p.see("Nothing on record")
	p.click("#jump")
	p.press("Show")
	p.see("cron-4", "Past")

	// The log in the backup of another cluster ends long before the restore.
	other := harness.Start(t, 1).Leader()
	n.Send(t, "POST", "/v1/restore", nil, string(other.Send(t, "GET", "/v1/backup", nil, nil).Body))
	p.seeNo("nothing forgotten")

	checkTimelineModel(t, p)
}

// checkTimelineModel checks that the timeline claims no more than the record proves.
func checkTimelineModel(t *testing.T, p *tab) {
	const script = `import("/ui/pages/timeline/model.js").then(({buildModel}) => {
		const at = (seconds) => new Date(seconds * 1000).toISOString();
		const lease = {resource: "a/k", holder: "A", token: 1, grantedAt: at(0), endedAt: at(60), state: "expired"};
		const late = {resource: "a/k", token: 1, at: at(70), code: "stale_owner", op: "put", outcome: "refused", write: true, late: true};
		const page = {leases: [lease], reach: {}, later: 0, events: [
			{resource: "a/k", token: 1, at: at(0), code: "granted"},
			{resource: "a/k", token: 1, at: at(60), code: "expired", ttlMs: 10000},
			late,
		]};
		%s;
		const {lane} = buildModel("a/k", page).events.at(-1);
		return lane.name + " " + JSON.stringify(lane.silences.map((silence) => silence.ms / 1000));
	})`
	for _, c := range []struct{ name, change, want string }{
		{"it may have renewed until one lease before the end", ``, "A [20]"},
		{"a write ends the silence", `page.events.splice(2, 0, {resource: "a/k", token: 1, at: at(62), code: "written"})`, "A [8]"},
		{"so does a refused renewal", `page.events.splice(2, 0, {resource: "a/k", at: at(63), code: "not_holder", op: "renew", outcome: "refused"})`, "A [7]"},
		{"it took the lock again", `page.leases.push({resource: "a/k", holder: "A", token: 2, grantedAt: at(61), state: "held"})`, "A []"},
		{"forgotten writes are not silence", `page.reach.writes = at(65)`, "A [5]"},
		{"nor are forgotten refusals", `page.reach.refusals = at(70)`, "A []"},
		{"it may have written other keys", `lease.resource = "a/"`, "A []"},
		{"forgotten grant", `page.leases = []; page.events = [late]`, "token 1 []"},
		{"stolen token", `late.code = "token_not_yours"; late.late = false; late.holder = "A"`, "Other callers []"},
	} {
		if got := eval[string](p, fmt.Sprintf(script, c.change)); got != c.want {
			t.Errorf("%s: lane and seconds of silence are %s, want %s", c.name, got, c.want)
		}
	}
}
