//go:build linux

package system

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/harness"
	"github.com/fencekv/fencekv/test/issuer"
)

// If this fails, the commands in docs/login.md don't work. A function plays kubectl.
func TestLoginPage(t *testing.T) {
	ci, k8s := issuer.Start(t), issuer.Start(t)
	k8s.Rotate()
	node, later := harness.StartProtected(t, 1, "--small-numbers").Nodes[0], time.Now().Add(time.Hour)
	account := k8s.Token("system:serviceaccount:shop:bill", later, map[string]any{"iss": "https://kubernetes.default.svc.cluster.local"})
	followPage(t, "login", fmt.Sprintf(`
export FENCEKV_ADDR=%s FENCEKV_AUTH_TOKEN=%s CI_SERVER_URL=%s ID_TOKEN=%s
kubectl() { if [ "$1" = get ]; then echo '%s'; else echo %s; fi; }
`, node.URL, node.Secret, ci.URL, ci.Token("project_path:shop/web:ref_type:branch:ref:main", later, nil), k8s.Keys(), account))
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
	if a := logIn(restarted, wrong); a.Status != http.StatusUnauthorized {
		t.Errorf("a wrong token gets %s", a)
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
