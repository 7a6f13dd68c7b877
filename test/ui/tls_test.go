//go:build linux

package ui

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/provider"
)

// If this fails, nobody can use the console of a real cluster, where the browser, the nodes and the provider of
// sign-on all speak TLS.
func TestOverTLS(t *testing.T) {
	t.Parallel()
	sh := startShell(t)
	secret, address := startOverTLS(t, sh)
	console := strings.Replace(address, "127.0.0.1", "kv.test", 1) + "/ui/"
	// The browser ignores that it doesn't know the CA, so curl checks the certificate.
	sh(fmt.Sprintf("curl -fsS --noproxy '*' --cacert tls/ca.pem --connect-to ::127.0.0.1: %s", console))
	p := open(t, "about:blank")
	p.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
	p.do(chromedp.Navigate(console + "#/cluster"))
	p.signIn(secret)
	p.see("3 of 3 voters are ready")
	p.await(`isSecureContext && performance.getEntriesByType("navigation")[0].nextHopProtocol == "h2"`)
	p.visit("#/timeline")
	p.click("#story")
	p.see("A late write of worker A")
	p.press("Sign out")

	id := provider.StartTLS(t, "")
	id.SetUser("kim", provider.Claims{"groups": "sre"})
	issuer := fmt.Sprintf("fencekv access issuer set corp %s --audience %s --return-url %s --ca ", id.URL, provider.ClientID, console)
	sh("cat >provider.pem <<'END'\n" + id.CA + "END\n" + issuer + `tls/ca.pem
		fencekv access grant operator app/ read,write,lock
		fencekv access issuer map corp sre operator --group
		fencekv put app/workers 1`)
	p.do(chromedp.Navigate(console + "?#/keys?key=app/workers"))
	p.press("Sign in with corp")
	p.see("does not respond")
	if id.Requests.Load() > 0 {
		t.Error("a node has talked to a provider whose certificate it doesn't trust")
	}

	sh(issuer + "provider.pem")
	p.press("Sign in with corp")
	p.enter("kim")
	p.see("kim@example.com", "Value of v1")
	p.await(fmt.Sprintf("location.href == %q", console+"#/keys?key=app/workers"))
	p.press("Edit")
	p.fill("[name=line]", "2")
	p.press("Review")
	p.save("Save", "more load")
	if history := sh("fencekv history app/workers"); !strings.Contains(history, "kim@example.com as operator") {
		t.Errorf("the history doesn't name the person:\n%s", history)
	}
	session := eval[string](p, `sessionStorage.getItem("fencekv.secret")`)
	p.press("Sign out")
	harness.Await(t, "the end of the session", func() bool {
		return strings.Contains(sh("FENCEKV_AUTH_TOKEN="+session+" fencekv get app/workers || true"), "unauthenticated")
	})
}

// startOverTLS starts three nodes, and makes a shell their administrator. It returns that secret, and the address of
// the first node, whose certificate also has the name kv.test.
func startOverTLS(t *testing.T, sh func(string) string) (secret, address string) {
	dir := sh("fencekv tls init tls --node n1=127.0.0.1,kv.test --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null 2>&1; pwd")
	admin, secretFile := harness.SaveSecret(t)
	cluster, err := local.New(local.Options{Dir: dir, Nodes: 3, Binary: os.Getenv(harness.BinaryVariable), Flags: []string{
		harness.Steady, "--admin-secret-file", secretFile, "--allow-hosts", "kv.test",
	}})
	check(t, err)
	var peers []string
	for _, n := range cluster.Nodes {
		for _, name := range []string{"cert", "key", "ca"} {
			n.SetFlag("--tls-"+name, filepath.Join(dir, "tls", "nodes", n.Name, name+".pem"))
		}
		peers = append(peers, n.Name+"="+n.Endpoint())
	}
	for _, n := range cluster.Nodes {
		n.SetFlag("--peers", strings.Join(peers, ","))
	}
	t.Cleanup(cluster.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	check(t, cluster.Start(ctx))
	address = cluster.Endpoints()[0]
	sh(fmt.Sprintf("export FENCEKV_ADDR=%s FENCEKV_CACERT=tls/ca.pem FENCEKV_AUTH_TOKEN=%s", address, admin.Text))
	return admin.Text, address
}
