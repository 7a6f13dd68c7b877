//go:build linux

package ui

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, users can't see which of their servers are alive.
func TestServers(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	p := open(t, n.URL+"/ui/#/servers")
	p.hurry()
	p.signIn(addPrincipal(t, n, "team", "shop/", "read"))
	p.see("No server is registered")
	harness.Decode[wire.Written](t, n.Put(t, "_schema/shop/session", `{"writeOnly":true}`, nil))
	register(t, n.Client, "vault/1", "classified")
	register(t, n.Client, "shop/session", `"classified"`)
	register(t, n.Client, "shop/api/1", "<b>10.0.1.2:9000</b>")
	register(t, n.Client, "shop/web/1", "10.0.0.7:8080")
	leaving := register(t, n.Client, "shop/web/2", "10.0.0.8:8080")
	p.see("10.0.0.8:8080", "<b>10.0.1.2:9000</b>", "Hidden")
	p.seeNo("classified")
	p.checkLooks("servers")
	n.Release(t, leaving.Resource, nil, leaving.LeaseID)
	p.seeNo("10.0.0.8")
	p.fill(".filter", "shop/web/")
	p.seeNo("shop/api/")
	p.see("10.0.0.7:8080")
}

func register(t testing.TB, c harness.Client, key, value string) wire.Granted {
	t.Helper()
	return harness.Decode[wire.Granted](t, c.Acquire(t, key, nil, wire.Acquire{Holder: "put with a TTL", TTLMs: 600_000, Value: &value, Replace: true}))
}
