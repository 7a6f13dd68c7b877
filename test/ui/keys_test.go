//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const webConfig = `listen: ":8443"
replicas: %d
limits:
  requestsPerSecond: %d
  burst: 50
upstream:
  host: billing.internal
  timeout: 2s
  retries: 3
`

// If this fails, users can't find a key, or can't see who changed what and why.
func TestKeys(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	kim := n.Client
	kim.Secret = addPrincipal(t, n, "kim", "app/", "write")
	for i, reason := range []string{"First rollout", "More room for the sale", "Traffic is still rising"} {
		header := harness.Header{"Change-Reason": reason, "Content-Type": "application/yaml"}
		kim.Put(t, "app/web/config", fmt.Sprintf(webConfig, 3+i, 200<<i), header)
	}
	for _, key := range []string{"app/web/flags", "app/billing/currency", "jobs/nightly", "vault/config"} {
		n.Put(t, key, "<img src=x>\u202e", nil)
	}
	for batch := range 3 { // more than the node searches for one page
		var ops []map[string]string
		for i := range 3500 {
			ops = append(ops, map[string]string{"op": "put", "key": fmt.Sprintf("users/u%05d", batch*3500+i), "value": "x"})
		}
		harness.Decode[map[string]any](t, n.Send(t, "POST", "/v1/txn", nil, map[string]any{"resource": "users/", "ops": ops}))
	}
	p := open(t, n.URL+"/ui/#/keys")
	p.signIn(n.Client.Secret)

	// A large folder comes page by page, and hides nothing behind it.
	p.see("vault/")
	p.click(`[aria-label="Keys in users/"]`)
	p.see("u00099")
	p.press("Next keys")
	p.see("u00100")
	p.seeNo("u00099")
	p.click(`[aria-label="Keys in users/"]`)

	p.press("app/")
	p.press("web/")
	p.press("config")
	p.see("replicas: 5", "More room for the sale", "kim ·")
	p.click(`[aria-label="View v1"]`)
	p.see("replicas: 3", "Not current")
	p.pickOption(".key-value select", "Compare with v3")
	p.see("Changes from v1 to v3")
	p.click(`[aria-label="Changes in v3"]`)
	p.await(`document.querySelector(".removed > div").textContent == "replicas: 4"`)
	p.await(`document.querySelector(".added > div").textContent == "replicas: 5"`)
	p.await(`document.querySelector(".key-value select").selectedOptions[0].text == "Compare with v2"`)
	p.await(`document.querySelector(".added mark").textContent == "5"`)
	p.checkLooks("keys")

	// A new version takes away neither the comparison nor the focus.
	harness.Decode[wire.Written](t, n.Send(t, "DELETE", "/v1/kv/app/web/config", nil, nil))
	p.see("Deleted", "Changes from v2 to v3")
	p.await(`document.activeElement.ariaLabel == "Changes in v3"`)

	p.fill(".keys-search input", "CONF")
	p.see("1 match")
	p.press("vault/config")
	p.see("<img src=x>‹U+202E›")
	p.visit("#/keys?key=nothing")
	p.see("No such key")

	p.press("Sign out")
	p.signIn(addPrincipal(t, n, "reader", "app/web/", "read"))
	p.see("You may not read this key", "flags")
	p.seeNo("vault/")
	p.visit("#/keys?key=app/web/config")
	p.see("First rollout")
	p.seeNo("Roll back")

	// Both texts can be rebuilt from a diff, also from one that is too large to be minimal.
	if wrong := eval[string](p, `import("./pages/keys/diff.js").then(({ diffLines }) => {
		const texts = ["", "\n", "a", "a\n", "a\na\n", "a\nb\nc", "b\na\nc\n", "c\r\nb\n", "a\nb\n".repeat(2000), "b\nc\n".repeat(2000)];
		for (const a of texts) for (const b of texts) {
			const without = (kind) => diffLines(a, b).filter((r) => r.kind != kind).map((r) => r.text).join("");
			if (without("added") != a || without("removed") != b) return JSON.stringify([a, b]);
		}
		return "";
	})`); wrong != "" {
		t.Errorf("wrong diff of %.200s", wrong)
	}
}

// pickOption chooses the option with a label in a select element.
func (p *tab) pickOption(selector, label string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`((e) => {
		[...e.options].find((option) => option.text == %q).selected = true;
		return e.dispatchEvent(new Event("change", {bubbles: true}));
	})(document.querySelector(%q))`, label, selector))
}
