//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an open page loads the same refusals again and again, or misses new ones, or hides findings for good.
func TestPollsReadOnlyNews(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	writeLate := func(from, to int) {
		for i := from; i < to; i++ {
			job := fmt.Sprint("jobs/", i)
			late := harness.Decode[wire.Granted](t, n.Acquire(t, job, nil, wire.Acquire{Holder: "slow", TTLMs: 600_000}))
			n.Release(t, job, nil, late.LeaseID)
			n.Put(t, job, "late", harness.Header{wire.HeaderToken: fmt.Sprint(late.Token)})
		}
	}
	writeLate(0, 10)
	p := open(t, n.URL+"/ui/")
	p.see("10 things need attention", "jobs/9 ")
	p.seeNo("jobs/0 ")
	p.press("2 more")
	p.see("jobs/0 ")
	writeLate(10, 11)
	p.press("Refresh")
	p.see("3 more", "jobs/10 ", "jobs/0 ")

	eval[bool](p, `Promise.all([import("./fencekv.js"), import("./pages/refusals/record.js")]).then(([{Client}, {DecisionPages}]) => {
		const client = new Client(location.origin);
		let loaded;
		const pages = new DecisionPages({async decisions(query) {
			const page = await client.decisions(query);
			loaded += page.decisions.length;
			return page;
		}});
		window.readRefusals = async () => {
			loaded = 0;
			const query = {outcome: "refused", limit: 12};
			const [got, want] = [await pages.read([""], query), await client.decisions(query)];
			const same = JSON.stringify(got.decisions) == JSON.stringify(want.decisions) && !got.next == !want.next;
			return same ? loaded : -1;
		};
		return true;
	})`)
	written := 11
	for _, step := range []struct{ added, loaded int }{{0, 11}, {0, 0}, {1, 1}, {2, 2}, {0, 0}, {13, 12}} {
		writeLate(written, written+step.added)
		written += step.added
		if got := eval[int](p, "readRefusals()"); got != step.loaded {
			t.Errorf("with %d refusals, the poll loads %d, want %d (-1 is a wrong page)", written, got, step.loaded)
		}
	}

	// A view that looks the same may still have other handlers.
	clicked := eval[string](p, `import("./lib/dom.js").then(({h, render}) => {
		const view = h("div");
		let clicked = "";
		for (const name of ["a", "b", ""]) {
			render(view, h("p", h("button", {onclick: name ? () => (clicked += name) : null}, "Press")));
			view.querySelector("button").click();
		}
		return clicked;
	})`)
	if clicked != "ab" {
		t.Errorf("the handlers that ran: %q, want ab", clicked)
	}
}
