//go:build linux

package ui

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an operator misjudges who can write, or takes a lock from the wrong holder.
func TestLocksPage(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Leader()
	admin := addPrincipal(t, n, "ops", "", "read", "admin")
	take := func(t *testing.T, resource, holder, fence string) wire.Granted {
		want := wire.Acquire{Holder: holder, TTLMs: 600_000, Fence: fence}
		return harness.Decode[wire.Granted](t, n.Acquire(t, resource, nil, want))
	}
	holderOf := func(t *testing.T, resource string) string {
		return harness.Decode[wire.LockDetail](t, n.Send(t, "GET", "/v1/locks/"+resource, nil, nil)).Holder
	}
	openAs := func(t *testing.T, secret, query string) *tab {
		p := open(t, n.URL+"/ui/#/locks"+query)
		p.signIn(secret)
		return p
	}

	t.Run("show and revoke", func(t *testing.T) {
		const resource, hostile = "billing/invoices", "<img src=x onerror=alert(1)>"
		old := harness.Decode[wire.Granted](t, n.Acquire(t, resource, nil, wire.Acquire{Holder: "worker-1", TTLMs: 1000}))
		n.Send(t, "PUT", "/v1/points/"+resource+"/postgres", harness.Header{wire.HeaderToken: fmt.Sprint(old.Token)}, nil)
		p := openAs(t, admin, "")
		harness.Await(t, "the end of the lease", func() bool { return holderOf(t, resource) == "" })
		held := take(t, resource, "worker-2", "write")
		take(t, "deploy/production/", "release-pipeline-4812", "")
		take(t, "search/"+strings.Repeat("long", 20), hostile, "")
		var waiter sync.WaitGroup
		waiter.Go(func() {
			n.Try("POST", "/v1/acquire/"+resource, nil, wire.Acquire{Holder: "worker-3", TTLMs: 600_000, WaitMs: 120_000})
		})
		p.see(hostile, "worker-2", " min", fmt.Sprintf("%d\t%d Behind\t1 waiting", held.Token, old.Token))
		p.checkLooks("locks")

		p.press(resource)
		p.see("1. worker-3", fmt.Sprintf("postgres\t%d Behind", old.Token), fmt.Sprintf("worker-1 (token %d) can still write", old.Token))
		p.checkLooks("lock")
		p.press("Revoke")
		p.press("Cancel")
		p.await(`!document.querySelector("dialog")`)
		p.press("Revoke")
		p.see("worker-2 holds this lock", "Next in line is worker-3")
		p.checkLooks("lock-revoke")

		n.Release(t, resource, nil, held.LeaseID)
		waiter.Wait()
		p.see("Nobody is waiting") // the page behind the dialog knows the new token
		p.press("Revoke token")
		p.see("Not applied", "changed hands")
		if holder := holderOf(t, resource); holder != "worker-3" {
			t.Fatalf("the holder is %q, want worker-3", holder)
		}

		p.press("Revoke")
		p.fill("dialog input", "it hangs")
		p.press("Revoke token")
		p.see("Applied at revision", "Not held", "Revoked")
		if record := n.Send(t, "GET", "/v1/decisions?code=revoked", nil, nil); !strings.Contains(string(record.Body), "it hangs") {
			t.Errorf("the reason is missing in %s", record.Body)
		}
		p.press("All locks")
		p.see(hostile)
		p.seeNo(resource)
		p.click("[type=checkbox]")
		p.see(resource)
	})

	for _, lost := range []struct{ what, verdict, holder string }{{"answer", "Applied at revision", ""}, {"request", "Not applied", "kim"}} {
		t.Run("lost "+lost.what, func(t *testing.T) {
			t.Parallel()
			take(t, lost.what, "kim", "")
			p := openAs(t, admin, "?resource="+lost.what)
			p.await(fmt.Sprintf(`window.fetch = ((send) => async (url, request) => {
				if (!String(url).includes("/v1/revoke/")) return send(url, request);
				window.deliver = () => send(url, {...request, signal: null});
				if (%t) await deliver();
				throw new TypeError("connection lost");
			})(fetch)`, lost.what == "answer"))
			p.press("Revoke")
			p.press("Revoke token")
			p.see("Outcome unknown")
			p.checkLooks("lock-lost-" + lost.what)
			p.press("Find out")
			p.see(lost.verdict)
			eval[int](p, "deliver().then((answer) => answer.status)") // too late to change the verdict
			if holder := holderOf(t, lost.what); holder != lost.holder {
				t.Errorf("the holder is %q, want %q", holder, lost.holder)
			}
		})
	}

	t.Run("reader of some prefixes", func(t *testing.T) {
		secret, reader := wire.NewSecret(), wire.Principal{Name: "reader"}
		for _, prefix := range []string{"first", "shards/", "ultimate"} {
			reader.Grants = append(reader.Grants, wire.Grant{Prefix: prefix, Rights: []string{"read"}})
		}
		changeAccess(t, n, wire.AccessChange{Principals: []wire.Principal{reader}, Credentials: []wire.Credential{credentialOf("reader", secret)}})
		take(t, "first", "kim", "")
		take(t, "ultimate", "lee", "")
		for i := range 50 {
			take(t, fmt.Sprintf("shards/%02d", i), "indexer", "")
		}
		p := openAs(t, secret.Text, "")
		p.see("first\tkim", "shards/48")
		p.press("Next page")
		p.await(`[...document.querySelectorAll("tbody th")].map((e) => e.innerText).join() == "shards/49,ultimate"`)
		p.fill("[type=search]", "shards/1")
		p.await(`document.querySelectorAll("tbody tr").length == 10`)
		p.press("shards/12")
		p.see("Granted at")
		p.seeNo("Revoke")
		p.visit("#/cluster")
		p.see("You may not see the cluster")
	})
}
