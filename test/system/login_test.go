//go:build linux

package system

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, the commands in docs/setup/login.md don't work. A function plays kubectl.
func TestLoginPage(t *testing.T) {
	needTools(t, "jq")
	ci, k8s := issuer.Start(t), issuer.Start(t)
	k8s.Rotate()
	node, later := harness.StartProtected(t, 1, "--small-numbers").Nodes[0], time.Now().Add(time.Hour)
	account := k8s.Token("system:serviceaccount:shop:bill", later, map[string]any{"iss": "https://kubernetes.default.svc.cluster.local"})
	workloads, _, _ := strings.Cut(readPage(t, "setup/login"), "\n## Single sign-on\n") // test/ui runs the rest
	followText(t, workloads, fmt.Sprintf(`
export FENCEKV_ADDR=%s FENCEKV_AUTH_TOKEN=%s CI_SERVER_URL=%s ID_TOKEN=%s
kubectl() { case $3 in */jwks) echo '%s';; */openid-configuration) echo '{"issuer": "%s"}';; *) echo %s;; esac; }
`, node.URL, node.Secret, ci.URL, ci.Token("project_path:shop/web:ref_type:branch:ref:main", later, nil), k8s.Keys(), k8s.URL, account))
}

// If this fails, only the leader serves logins, a node that restarts while the issuer is away locks
// workloads out, or tokens and secrets get into a log.
func TestLoginDuringOutage(t *testing.T) {
	i := issuer.Start(t)
	c := harness.StartProtected(t, 3, harness.Steady)
	followers := c.Others(c.Leader())
	harness.Decode[wire.AccessChanged](t, followers[0].Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals: []wire.Principal{{Name: "job", Grants: []wire.Grant{}}},
		Issuers:    []wire.Issuer{{Name: "ci", URL: i.URL, Audience: issuer.Audience, Mappings: []wire.Mapping{{Subject: "main", Principal: "job"}}}},
	}))
	token := i.Token("main", time.Now().Add(time.Hour), nil)
	send := func(n *harness.Node, method, path, token string) harness.Answer {
		caller := n.Client
		caller.Secret = token
		return caller.Send(t, method, path, nil, nil)
	}
	logIn := func(n *harness.Node, token string) harness.Answer { return send(n, "POST", wire.RouteLogin, token) }
	first := harness.Decode[wire.LoggedIn](t, logIn(followers[0], token))

	i.Away.Store(true)
	restarted := followers[1]
	restarted.Kill()
	restarted.Start()
	restarted.AwaitReady()
	second := harness.Decode[wire.LoggedIn](t, logIn(restarted, token))
	for _, in := range []wire.LoggedIn{first, second} {
		me := harness.Decode[wire.Caller](t, send(restarted, "GET", wire.RouteWhoami, in.Secret))
		if me.Name != "job" || me.Subject != "main" {
			t.Errorf("logged in as %+v", me)
		}
	}
	harness.Await(t, "the metrics", func() bool {
		text := string(restarted.Send(t, "GET", wire.RouteMetrics, nil, nil).Body)
		return strings.Contains(text, `fencekv_issuer_fetch_failures_total{issuer="ci"} 1`) && strings.Contains(text, `fencekv_logins_total{result="accepted"} 1`)
	})

	wrong := token[:len(token)-4]
	stranger := restarted.Client
	stranger.Secret = wrong
	if a, err := stranger.Try("POST", wire.RouteLogin, nil, nil); a.Status != http.StatusServiceUnavailable { // it may have a new key
		t.Errorf("a wrong token gets %s, %v", a, err)
	}
	if a := send(restarted, "GET", wire.RouteWhoami, token); a.Status != http.StatusUnauthorized {
		t.Errorf("a token in place of a secret gets %s", a)
	}
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.Log)
		if err != nil || bytes.Contains(log, []byte(wrong)) || bytes.Contains(log, []byte(second.Secret)) {
			t.Errorf("the log of %s has a token or a secret, or: %v", n.Name, err)
		}
	}
}

// asAdmin begins a script at a new node, with a principal deploy and the function admin.
func asAdmin(t *testing.T) string {
	node := harness.StartProtected(t, 1).Nodes[0]
	return fmt.Sprintf(`exec >all.out 2>&1
set -x
export FENCEKV_ADDR=%s
admin() { FENCEKV_AUTH_TOKEN=%s fencekv "$@"; }
admin access grant deploy terraform/ read,write,lock
`, node.URL, node.Secret)
}

// inGitHubJob begins a script in a job with short tokens, after the setup in docs/setup/login.md. It also
// returns the page's recipe for Terraform.
func inGitHubJob(t *testing.T) (script, recipe string) {
	var blocks []string
	for _, block := range page.Blocks(readPage(t, "setup/login")) {
		if block.Language == "bash" {
			blocks = append(blocks, block.Text)
		}
	}
	i := issuer.Start(t)
	setup := strings.NewReplacer("fencekv access", "admin access", "https://token.actions.githubusercontent.com", i.URL).Replace(blocks[0])
	if !strings.Contains(setup, i.URL) {
		t.Fatal("the page names another issuer")
	}
	return asAdmin(t) + setup + i.GitHubJob("repo:shop/web:ref:refs/heads/main", 5*time.Second) + `cat >outlast <<'END'
short=$(fencekv access login --login-github fencekv) || exit
while FENCEKV_AUTH_TOKEN=$short fencekv access whoami >/dev/null; do sleep 0.5; done
END
`, blocks[1]
}

// If this fails, a job of GitHub Actions can't log in, or loses its lock with its first token.
func TestLoginInGitHubJob(t *testing.T) {
	t.Parallel()
	script, _ := inGitHubJob(t)
	runPage(t, t.TempDir(), script+`export FENCEKV_LOGIN_GITHUB=fencekv
long=$(fencekv access login --ttl 6h)
fencekv lock terraform/job/ -- sh -ec 'sh outlast; fencekv put terraform/job/k v'
FENCEKV_AUTH_TOKEN=$long fencekv get terraform/job/k
fencekv access login --ttl 7h 2>&1 | grep 'may last 6h0m0s, not 7h'
fencekv status --login-github other 2>&1 | grep 'not for the audience'
ACTIONS_ID_TOKEN_REQUEST_URL= fencekv get k 2>&1 | grep 'id-token: write'
ACTIONS_ID_TOKEN_REQUEST_TOKEN=old fencekv get k 2>&1 | grep "^fencekv: got no token from GitHub.*401"
admin access issuer remove github
FENCEKV_AUTH_TOKEN=$long fencekv get terraform/job/k && exit 1
true
`)
}

// If this fails, a rotation of keys or a large token locks workloads out, or nobody learns why.
func TestLoginTroubles(t *testing.T) {
	t.Parallel()
	i, dir := issuer.Start(t), t.TempDir()
	save := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("keys", i.Keys())
	rotate := func([]string) {
		i.Rotate()
		save("token", i.Token("pod", time.Now().Add(time.Hour), map[string]any{"groups": strings.Repeat("g", 47<<10)}))
	}
	runPage(t, dir, asAdmin(t)+"url="+i.URL+`
admin access issuer set k8s $url/typo --audience fencekv 2>&1 | grep "can't fetch its keys.*404"
echo "issuers: [{name: k8s, url: '$url/other', audience: fencekv}]" | admin access apply - 2>&1 | grep "can't fetch"
admin access issuer set k8s $url --audience fencekv --keys keys
admin access issuer map k8s pod deploy
pause
fencekv access whoami --login-token-file token && exit 1
admin doctor -o json | grep 'logins are refused.*none of its keys'

fencekv tls init tls --node n1=127.0.0.1
yes -- "$(cat tls/ca.pem)" | head -n 5000 >bundle
admin access issuer set k8s $url --audience fencekv --keys none --ca bundle 2>warnings
grep fetch warnings && exit 1
fencekv access whoami --login-token-file token
pause
fencekv access whoami --login-token-file token
admin doctor -o json | grep 'No node reports another'
`, rotate, rotate)
}
