//go:build linux

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, users can't sign in, or see what they may not read.
func TestSession(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1, "--allow-hosts", "node.test").Nodes[0]
	for key, name := range map[string]string{"app/report": "worker-1", "vault/classified": "classified"} {
		n.Put(t, key, "first of "+name, nil)
		n.Put(t, key, "second of "+name, nil)
		n.Acquire(t, key, nil, wire.Acquire{Holder: name, TTLMs: 600_000})
		n.Put(t, key, "without a token", nil)
	}
	reader := addPrincipal(t, n, "reader", "app/", "read")

	t.Run("sign in and out", func(t *testing.T) {
		p := open(t, n.URL+"/ui#/locks")
		p.await(`document.activeElement.id == "secret"`)
		p.fill("#secret", wire.NewSecret().Text)
		p.keys("\r")
		p.see("This secret is unknown")
		p.checkLooks("sign-in")
		p.signIn(n.Client.Secret)
		p.see("vault/classified")
		p.seeNo("Read-only")
		p.await(`!(JSON.stringify(localStorage) + document.cookie + location).includes("fkv_")`)
		p.do(chromedp.Reload())
		p.see("vault/classified")
		p.press("Sign out")
		p.await(`sessionStorage.length == 0 && !document.body.outerHTML.includes("classified")`)
	})

	t.Run("a reader of one tree", func(t *testing.T) {
		p := open(t, n.URL+"/ui/")
		p.signIn(reader)
		p.see("Read-only")
		for _, page := range [][2]string{
			{"#/overview", "app/report"},
			{"#/timeline", "app/report"},
			{"#/locks?resource=app/report", "worker-1"},
			{"#/keys?key=app/report", "second of worker-1"},
			{"#/keys?key=app/", "second of worker-1"},
			{"#/refusals", "app/report"},
			{"#/locks", "app/report"},
		} {
			p.visit(page[0])
			p.see(page[1])
			if strings.Contains(p.text(), "vault") {
				t.Errorf("%s shows another tree:\n%s", page[0], p.text())
			}
			buttons := `[...document.querySelectorAll("button:enabled")].map((b) => b.innerText)`
			if offered := eval[string](p, buttons+`.filter((b) => /revoke|roll back|story|edit|delete|new key/i.test(b)).join()`); offered != "" {
				t.Errorf("%s offers %s", page[0], offered)
			}
		}
		p.visit("#/keys?key=vault/classified")
		p.see("You may not read this key")
		p.seeNo("second of")

		p.visit("#/locks?resource=app//report")
		p.see("Invalid request", "What to do")
		p.seeNo("Loading")
		p.checkLooks("error")

		p.visit("#/keys?key=app/report")
		p.see("second of worker-1")
		addPrincipal(t, n, "reader", "other/", "read")
		p.seeNo("second of worker-1")
	})

	t.Run("a credential expires", func(t *testing.T) {
		replacement := addPrincipal(t, n, "guest", "", "read")
		secret := wire.NewSecret()
		credentials := []wire.Credential{credentialOf("guest", secret)}
		changeAccess(t, n, wire.AccessChange{Credentials: credentials})
		p := open(t, n.URL+"/ui/#/keys?key=app/report")
		p.signIn(secret.Text)
		p.see("second of worker-1")
		credentials[0].Expires = time.Now()
		changeAccess(t, n, wire.AccessChange{Credentials: credentials})
		p.see("Your credential has expired")
		p.seeNo("worker-1")
		p.signIn(replacement)
		p.see("second of worker-1")
	})

	t.Run("no secret without encryption", func(t *testing.T) {
		p := open(t, remoteURL(n)+"/ui/")
		p.see("not encrypted")
		p.await(`!document.querySelector("input")`)
	})
}

// If this fails, an operator takes old data for current, or has to reload during an outage.
func TestNodeDies(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 3)
	leader := c.Leader()
	n := c.Others(leader)[0]
	leader.Acquire(t, "jobs/before", nil, wire.Acquire{Holder: "kim", TTLMs: 600_000})
	p := open(t, n.URL+"/ui/#/locks")
	p.see("jobs/before")

	n.Kill()
	p.see("Node "+n.Name+" does not respond", "What you see is from", "jobs/before")
	p.checkLooks("offline")
	p.visit("#/keys")
	p.visit("#/locks")
	leader.Acquire(t, "jobs/meanwhile", nil, wire.Acquire{Holder: "lee", TTLMs: 600_000})
	n.Start()
	p.see("jobs/meanwhile")
	p.await(`!document.querySelector("[role=alert]")`)

	n.Kill()
	p.press("Open " + leader.Name)
	p.await(fmt.Sprintf("location.href == %q", leader.URL+"/ui/#/locks"))
	p.see("jobs/meanwhile")
}

// If this fails, the console needs a mouse, or others can act in the name of its user.
func TestFrame(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1, "--allow-hosts", "node.test", "--insecure-allow-plaintext").Nodes[0]

	t.Run("keyboard and themes", func(t *testing.T) {
		p := open(t, n.URL+"/ui/#/nothing")
		p.see("No such page")
		p.keys("\t\t\t\t\t\r") // past the skip button, the logo, the overview and the timeline
		p.await(`document.title.startsWith("Locks") && document.activeElement.matches("main")`)
		p.await(`document.querySelector("[aria-current=page]").innerText == "Locks"`)

		const dark = `getComputedStyle(document.body).backgroundColor.match(/\d+/) < 128`
		p.setSystemTheme("dark")
		p.await(dark)
		p.click("#theme")
		p.do(chromedp.Reload())
		p.await("!(" + dark + ")")
	})

	t.Run("updates keep focus and text", func(t *testing.T) {
		p := open(t, n.URL+"/ui/#/nothing")
		got := eval[string](p, `import("/ui/lib/dom.js").then(({h, render}) => {
			const list = document.body.appendChild(h("div"));
			const show = (keys) => render(list, [...keys].map((k) => h("p", {"data-key": k}, k, h("input"))));
			show("abc");
			list.lastChild.lastChild.focus();
			document.activeElement.value = "typed";
			show("dcab");
			return list.textContent + " " + document.activeElement.value;
		})`)
		if got != "dcab typed" {
			t.Errorf("rows and focused field: %q", got)
		}
	})

	t.Run("stored values don't run", func(t *testing.T) {
		n.Put(t, "evil", "window.ran = true", harness.Header{"Content-Type": "text/javascript"})
		p := newTab(t)
		p.do(chromedp.Navigate(n.URL + "/ui/"))
		for _, attack := range []string{
			`document.body.innerHTML = "<b>"`,
			`document.createElement("script").src = "/v1/kv/evil"`,
			`import("/v1/kv/evil")`,
		} {
			if eval[bool](p, "(async () => "+attack+")().then(() => true, () => false)") {
				t.Errorf("the browser allows %s", attack)
			}
		}
	})

	// Without TLS the browser sends no Sec-Fetch headers to another machine.
	t.Run("only the node's pages write", func(t *testing.T) {
		n.Acquire(t, "job", nil, wire.Acquire{Holder: "kim", TTLMs: 600_000})
		site := httptest.NewServer(http.NotFoundHandler())
		defer site.Close()
		p := newTab(t)
		for _, page := range []string{site.URL, remoteURL(n) + "/ui/"} {
			p.do(chromedp.Navigate(page))
			eval[bool](p, fmt.Sprintf(`fetch(%q, {method: "POST", mode: "no-cors"}).then(() => true, () => true)`, remoteURL(n)+"/v1/revoke/job"))
			lock := harness.Decode[map[string]any](t, n.Send(t, "GET", "/v1/locks/job", nil, nil))
			if held := lock["held"] == true; held != (page == site.URL) {
				t.Errorf("after a revoke from %s: held is %t", page, held)
			}
		}
	})
}

// remoteURL returns an address of n that the browser takes for another machine.
func remoteURL(n *harness.Node) string {
	return "http://node.test" + n.URL[strings.LastIndex(n.URL, ":"):]
}
