package httpapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

// If this fails, a workload can't exchange its token for the rights of its principal, or gets more.
func TestLogin(t *testing.T) {
	g, i := newGuarded(t), issuer.Start(t)
	g.node.wallOffset = time.Since(time.UnixMilli(fakeStartMs))
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	g.change(&fsm.ChangeAccess{Issuers: []fsm.Issuer{{
		Name: "ci", URL: i.URL, Audience: issuer.Audience, Mappings: []fsm.Mapping{{Subject: "main", Principal: "web"}},
	}}})
	for name, fails := range map[string]bool{"ci": false, "other": true} {
		check := decode[wire.IssuerCheck](g.as("ops", "GET", wire.RouteIssuerCheck+"?name="+name, "").is(200, ""))
		if (check.Failure != "") != fails {
			t.Errorf("the check of %s says %q", name, check.Failure)
		}
	}
	token := i.Token("main", time.Now().Add(time.Hour), nil)
	g.do("POST", wire.RouteLogin+"?ttl=2h", "", "Authorization: Bearer "+token).is(401, wire.NotApplied)
	g.do("POST", wire.RouteLogin+"?ttl=-1s", "", "Authorization: Bearer "+token).is(400, wire.NotApplied)
	in := decode[wire.LoggedIn](g.do("POST", wire.RouteLogin, "", "Authorization: Bearer "+token).is(200, wire.Applied))
	g.do("GET", "/v1/kv/app/web/k", "", "Authorization: Bearer "+in.Secret).is(404, "")
	g.do("GET", "/v1/kv/app/bill/k", "", "Authorization: Bearer "+in.Secret).is(403, "")
}

// If this fails, a stranger can try tokens as fast as the node responds.
func TestFailedLoginsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t, func(c *httpapi.Config) { c.MaxFailures = 2 })
		g.do("POST", wire.RouteLogin, "").is(401, wire.NotApplied)
		g.do("POST", wire.RouteLogin, "", "Authorization: Bearer a.b.c").is(401, wire.NotApplied)
		g.do("POST", wire.RouteLogin, "", "Authorization: Bearer a.b.c").is(429, wire.NotApplied)
	})
}
