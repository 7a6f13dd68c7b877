//go:build linux

package ui

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, administrators can't see who has access, or which credentials are still in use.
func TestAccessPage(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	p := open(t, n.URL+"/ui/#/access")
	p.hurry()
	p.signIn(addExpiring(t, n, "billing", "invoices/", 60*time.Hour))
	p.see("You may not see this page")
	p.press("Sign out")

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.must(err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	p.must(err)
	addPrincipal(t, n, "ci", "shop/", "read", "write", "lock")
	addExpiring(t, n, "intern", "docs/", 0)
	changeAccess(t, n, wire.AccessChange{Issuers: []wire.Issuer{{
		Name: "forge", URL: "https://forge.test", Audience: "fencekv",
		Keys:     string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
		Mappings: []wire.Mapping{{Subject: "repo:shop:main", Principal: "ci"}},
	}}})
	p.signIn(addPrincipal(t, n, "security", "", "access"))
	p.await(`/invoices\/\s+read.*Expires in 2 days\s+Last used.*Never expires\s+Not known to have been used/s.test(document.querySelector("[data-key=billing]").innerText)`)
	p.see("read, write, lock", "The whole store", "https://forge.test", "repo:shop:main as ci")
	p.checkLooks("access")

	p.press("Overview")
	p.press("A secret of intern expired")
	p.see("docs/")
	p.seeNo("billing")
}
