//go:build linux

package ui

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a secret expires without warning, or a lost replica looks like a lost majority.
func TestExpiriesAndReplicas(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 1)
	n := c.Nodes[0]
	awaitLevel2(t, n)
	replica := c.Add("r1", n, "--role", "replica")
	billing, secret := n.Client, wire.NewSecret()
	billing.Secret = secret.Text
	addPrincipal(t, n, "billing", "app/", "read")
	ending := credentialOf("billing", secret)
	ending.Expires = time.Now().Add(60 * time.Hour)
	changeAccess(t, n, wire.AccessChange{Credentials: []wire.Credential{ending}})
	billing.Get(t, "app/config")

	p := open(t, n.URL+"/ui/#/cluster")
	p.hurry()
	p.signIn(addPrincipal(t, n, "ops", "", "metrics"))
	p.see("Credentials that expire soon", "billing", "Expires in 2 days", "Last used", "1 of 1 replicas are ready")
	p.checkLooks("cluster-upkeep")
	replica.Kill()
	p.see("r1 does not respond", "1 of 1 voters are ready", "0 of 1 replicas")
	p.await(`document.querySelector('[data-key="r1"]').innerText.includes("Replica")`)

	p.press("Sign out")
	p.signIn(addPrincipal(t, n, "security", "", "access"))
	p.see(secret.ID, "You may not see the cluster")
}
