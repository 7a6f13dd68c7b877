//go:build linux

package ui

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/provider"
)

const clientSecret = "only+the~nodes/know"

// staff has the groups of each user.
var staff = map[string][]string{"kim": {"/sre"}, "lee": {"/web"}, "max": nil}

// office is a cluster behind a proxy, which is set up as docs/setup/login.md says.
type office struct {
	t           *testing.T
	cluster     *harness.Cluster
	console     string
	issuer      string
	mock        *provider.Provider // nil with Keycloak
	guide       string
	secretsFile string
	admin       func(commands string) string
	returned    atomic.Value // the query with which a browser last came to the console
}

// If this fails, people can't sign in as the guide says, get each other's rights or names, or lose an edit.
// The matrix runs it with Keycloak.
func TestSignOnGuide(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.admin("fencekv put app/web/workers 1; fencekv put app/db/size 1")
	p := open(t, o.console+"#/keys?key=app/web/workers")
	p.see("Sign in with corp")
	p.checkLooks("sign-on")
	o.refuseAndAdmit(p)
	o.keepDraft(p)
	o.useTerminals()
	o.loseProvider(p)
}

func newOffice(t *testing.T) *office {
	o := &office{t: t, secretsFile: filepath.Join(t.TempDir(), "client-secrets"), admin: startShell(t)}
	check(t, os.WriteFile(o.secretsFile, nil, 0o600))
	o.cluster = harness.StartProtected(t, 3, harness.Steady, "--client-secrets-file", o.secretsFile)
	first := o.cluster.Nodes[0]
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: o.route})
	t.Cleanup(proxy.Close)
	address := strings.Replace(proxy.URL, "127.0.0.1", "localhost", 1) // another site than the provider
	o.console = address + "/ui/"
	o.guide = strings.NewReplacer("https://kv.example", address, "/etc/fencekv/client-secrets", o.secretsFile).Replace(readFile(t, "docs/setup/login.md"))
	if pin := counterparts.Chosen(t, "keycloak"); pin != nil || *runningKeycloak != "" {
		o.issuer = newRealm(t, pin, page.Code(o.guide, "json")[0])
	} else {
		o.mock = provider.Start(t, clientSecret)
		o.issuer = o.mock.URL
		for name, groups := range staff {
			o.mock.SetUser(name, provider.Claims{"groups": groups})
		}
	}
	o.guide = strings.ReplaceAll(o.guide, "https://id.example/realms/corp", o.issuer)
	setup := strings.Join(o.commands("Single sign-on"), "")
	if strings.Contains(setup, "https://") || strings.Contains(setup, "/etc/") {
		t.Fatal("the guide names another server or file")
	}
	harness.Await(t, "cluster level 5", func() bool { return first.Status(t).Level >= 5 })
	o.admin(fmt.Sprintf("export FENCEKV_ADDR=%s FENCEKV_AUTH_TOKEN=%s CLIENT_SECRET=%s\n%s", first.URL, first.Client.Secret, clientSecret, setup))
	return o
}

// route lets one node begin each sign-in, another finish it, and the third serve the session.
func (o *office) route(r *httputil.ProxyRequest) {
	node := map[string]int{wire.RouteSignOnBegin: 1, wire.RouteSignOnFinish: 2}[r.In.URL.Path]
	target, _ := url.Parse(o.cluster.Nodes[node].URL)
	r.SetURL(target)
	r.SetXForwarded()
	r.Out.Host = r.In.Host
	if r.In.URL.Query().Has("state") {
		o.returned.Store(r.In.URL.RawQuery)
	}
}

func (o *office) commands(heading string) []string {
	return page.Code(page.Section(o.guide, heading), "sh")
}

// enter fills in the provider's form.
func (p *tab) enter(user string) {
	p.t.Helper()
	p.await(`document.readyState == "complete" && document.querySelector("#username")`)
	p.fill("#username", user)
	p.fill("#password", "password")
	eval[int](p, `setTimeout(() => document.querySelector("[type=submit]").click())`)
}

// leaveProvider makes the provider ask again who the user is. No other test has cookies.
func (p *tab) leaveProvider() { p.call("Network.clearBrowserCookies", map[string]any{}, nil) }

func (p *tab) signOn(user string) {
	p.t.Helper()
	p.leaveProvider()
	p.press("Sign in with corp")
	p.enter(user)
}

func (o *office) refuseAndAdmit(p *tab) {
	p.signOn("max")
	p.see("The sign-in has failed", `sent no claim "groups" for "max@example.com"`)
	p.checkLooks("sign-on-refused")
	p.press("Back to the console")

	p.signOn("lee")
	p.see("lee@example.com", "Value of v1")
	p.await(`location.search == "" && sessionStorage.length == 1`)
	p.press("Edit")
	p.fill("[name=line]", "2")
	p.press("Review")
	p.save("Save", "by the web team")
	p.visit("#/keys?key=app/db/size")
	p.see("You may not read this key")
	lee := o.cluster.Nodes[0].Client
	lee.Secret = eval[string](p, `sessionStorage.getItem("fencekv.secret")`)
	p.press("Sign out")
	harness.Await(o.t, "the end of the session", func() bool { return lee.Get(o.t, "app/web/workers").Status == 401 })

	p.do(chromedp.Navigate(fmt.Sprint(o.console, "?", o.returned.Load())))
	p.see("Its state is wrong, or it was used before")
	p.do(chromedp.Navigate(o.cluster.Nodes[0].URL + "/ui/"))
	p.press("Sign in with corp")
	p.see("is not a return address", o.console)

	p.do(chromedp.Navigate(o.console + "#/keys?key=app/db/size"))
	p.signOn("kim")
	p.see("kim@example.com", "Value of v1")
}

func (o *office) keepDraft(p *tab) {
	p.visit("#/keys?key=app/web/workers")
	p.see("Value of v2")
	p.press("Edit")
	p.fill("[name=line]", "31337")
	o.admin("fencekv access revoke kim@example.com --yes")
	p.see("has expired", "keeps your unsaved edit")
	p.await(`!JSON.stringify([sessionStorage, localStorage]).includes("31337")`)
	p.checkLooks("sign-on-draft")
	p.leaveProvider()
	p.press("Sign in with corp")
	o.providerTab().enter("kim")
	p.see("Value of v2")
	p.press("Edit")
	p.see("unsaved draft")
	p.press("Review")
	p.save("Save", "by an operator")
	p.see("31337", "kim@example.com as operator", "lee@example.com as web-team")
	p.checkLooks("sign-on-history")
	for _, route := range []string{"#/overview", "#/keys?key=app/", "#/timeline?resource=app/web/workers"} {
		p.visit(route)
		p.see("lee@example.com as web-team")
	}
}

// providerTab returns the tab that the console has opened.
func (o *office) providerTab() (found *tab) {
	harness.Await(o.t, "a tab at the provider", func() bool {
		targets, err := chromedp.Targets(browser)
		check(o.t, err)
		for _, target := range targets {
			if strings.HasPrefix(target.URL, o.issuer+"/") {
				ctx, closeTab := chromedp.NewContext(browser, chromedp.WithTargetID(target.TargetID))
				o.t.Cleanup(closeTab)
				check(o.t, chromedp.Do(ctx))
				found = &tab{o.t, ctx}
			}
		}
		return found != nil
	})
	return found
}

func (o *office) useTerminals() {
	shell, p := startShell(o.t), open(o.t, "about:blank")
	visit := func(file, user string) {
		p.leaveProvider()
		p.do(chromedp.Navigate(strings.TrimSpace(shell("until grep -s ^http " + file + "; do kill -0 $! || { cat login; false; }; sleep 0.05; done"))))
		p.enter(user)
		p.see("Sign in at your terminal")
	}
	const result = "wait $! || echo failed with $?; cat login; rm login"
	blocks := o.commands("At a terminal")
	shell(`unset SSH_CONNECTION FENCEKV_ADDR FENCEKV_CONTEXT_FILE; export XDG_CONFIG_HOME=$PWD/config BROWSER=$PWD/browser
printf '#!/bin/sh\necho "$1" >opened\n' >browser; chmod +x browser; mkfifo keyboard
{ ` + blocks[0] + "} >login 2>&1 &")
	visit("opened", "lee")
	p.checkLooks("sign-on-terminal")
	o.expect(shell("curl -sS '"+eval[string](p, `document.querySelector("main a").href.replace("state=", "state=x")`)+"'"), "wrong state")
	p.press("Continue on this computer")
	p.see("You can close this tab")
	o.expect(shell(result), "Signed in as lee@example.com (web-team)")
	o.expect(shell("stat -c %a config/*/*.sessions/*; cp config/*/*.sessions/* copy; fencekv lock app/db/ -- true || true"), "600", "forbidden")
	o.expect(shell(blocks[1]), "lee@example.com as web-team", "kim@example.com as operator", "Signed out")
	o.expect(shell("fencekv access whoami --auth-token-file copy || true"), "unauthenticated")

	const overSSH = "SSH_CONNECTION=1 fencekv access login <>keyboard >login 2>&1 &\n"
	shell(overSSH)
	visit("login", "kim")
	p.seeNo("Continue on this computer")
	paste := "echo " + eval[string](p, `document.querySelector(".sign-in-code").innerText`) + " >keyboard; " + result
	o.expect(shell(paste), "Signed in as kim@example.com (operator)")
	o.expect(shell(overSSH+paste), "failed with 2", "wrong state", "\nSign in again.")
	o.expect(shell(overSSH+"echo typo >keyboard;"+result), "failed with 1", "not the code")
	o.expect(shell("fencekv lock app/db/ -- fencekv access whoami"), "kim@example.com")
	o.expect(shell("cat copy >config/*/*.sessions/*; fencekv get app/db/size || true"), "Your session has ended", "fencekv access login")
	o.expect(shell("fencekv context set prod --addr "+o.cluster.Nodes[1].URL+"; rmdir config/*/*.sessions; fencekv access logout"), "not signed in")
}

// loseProvider lets the provider refuse the nodes. The mock then also stops responding.
func (o *office) loseProvider(kim *tab) {
	check(o.t, os.WriteFile(o.secretsFile, []byte(o.issuer+" fencekv expired-secret"), 0o600))
	p := open(o.t, o.console+"#/access")
	p.signOn("lee")
	p.see("does not accept this node")
	o.expect(o.admin("fencekv doctor -o json || true"), "people can't sign in", "with the client secret gets status 401")
	if o.mock != nil {
		o.mock.Away.Store(true)
	}
	node := o.cluster.Nodes[0]
	node.Kill()
	node.Start()
	node.AwaitReady()
	o.admin("fencekv put app/db/size meanwhile")
	kim.visit("#/keys?key=app/db/size")
	kim.see("meanwhile", "kim@example.com")
	p.press("Back to the console")
	p.signIn(addPrincipal(o.t, node, "auditor", "", "audit"))
	p.see("kim@example.com", "operator from /sre", "Group /web as web-team")
	p.checkLooks("sign-on-access")
	for _, n := range o.cluster.Nodes {
		o.admin(fmt.Sprintf("if grep -rF -e %s -e expired-secret %s %s; then false; fi", clientSecret, n.Log, n.Data()))
	}
}

func (o *office) expect(output string, parts ...string) {
	o.t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			o.t.Errorf("%q is not in:\n%s", part, output)
		}
	}
}
