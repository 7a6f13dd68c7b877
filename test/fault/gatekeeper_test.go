//go:build linux

package fault

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

const year = 365 * 24 * time.Hour // longer than any run, and than any step of a clock

// gatekeeper lets one guest after the other in, with a secret and with a login, and locks each out again.
type gatekeeper struct {
	keeper
	issuer  *issuer.Issuer
	url, ca string // of the server that has the issuer's keys
}

func newGatekeeper(r *run) *gatekeeper {
	g := &gatekeeper{keeper: keeper{run: r, prefix: "gate/"}, issuer: issuer.Start(r.t)}
	routes := http.NewServeMux()
	routes.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, g.issuer.Keys()) })
	routes.HandleFunc("/{guest}/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host + "/"
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": base + r.PathValue("guest"), "jwks_uri": base + "keys"})
	})
	g.url, g.ca = serveTLS(r.t, r.cluster.OwnAddress(), routes)
	return g
}

func (g *gatekeeper) work() {
	for round := 0; !g.run.over(); round++ {
		g.host(&guest{keeper: keeper{run: g.run, prefix: fmt.Sprint("guest", round, "/"), node: round}, name: fmt.Sprint("guest", round), begin: g.run.now()})
		g.run.wait(500 * time.Millisecond)
	}
}

// host gives each guest a new issuer, so that nodes must fetch and store its keys.
func (g *gatekeeper) host(v *guest) {
	used, unused, url := wire.NewSecret(), wire.NewSecret(), g.url+"/"+v.name
	var secrets []string
	if g.change(fsm.KindChangeAccess, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals:  []wire.Principal{{Name: v.name, Grants: []wire.Grant{{Prefix: v.prefix, Rights: []string{"read", "write"}}}}},
		Credentials: []wire.Credential{credential(used, v.name), credential(unused, v.name)},
		Issuers: []wire.Issuer{{
			Name: v.name, URL: url, Audience: issuer.Audience, CA: g.ca, Mappings: []wire.Mapping{{Subject: "job", Principal: v.name}},
		}},
	}) {
		g.awaitUse(v, used, unused)
		secrets = append(secrets, used.Text)
		if secret := v.logIn(g.issuer.Token("job", time.Now().Add(year), map[string]any{"iss": url})); secret != "" {
			secrets = append(secrets, secret)
		}
	}
	if g.change(fsm.KindChangeAccess, "POST", wire.RouteAccess, nil, wire.AccessChange{RemovePrincipals: []string{v.name}, RemoveIssuers: []string{v.name}}) {
		for _, secret := range secrets {
			v.expect("a write after its removal", v.write(secret, v.prefix), http.StatusUnauthorized)
		}
	}
}

// awaitUse uses one of two secrets until that is on record. The other must stay without a use.
func (g *gatekeeper) awaitUse(v *guest, used, unused wire.Secret) {
	for ; v.checkRights(used.Text); g.run.wait(time.Second) {
		a := g.send("GET", wire.RouteAccess, nil, nil)
		if a.Status != http.StatusOK {
			return
		}
		noted := map[string]bool{}
		for _, e := range harness.Decode[wire.Access](g.run.t, a).Expiries {
			noted[e.ID] = !e.LastUsed.IsZero()
		}
		if noted[unused.ID] {
			g.run.fail("a secret of %s that nobody has sent is on record as used", v.name)
		}
		if noted[used.ID] {
			g.run.count(fsm.KindNoteUses.String())
			return
		}
	}
}

// guest is a principal that may write under its prefix.
type guest struct {
	keeper
	name  string
	begin int64
}

// logIn returns a secret whose rights it has checked, or "".
func (v *guest) logIn(token string) string {
	v.secret = token
	a := v.send("POST", wire.RouteLogin, nil, nil)
	if !v.expect("a login", a, http.StatusOK, http.StatusCreated) {
		return ""
	}
	v.run.count(fsm.KindKeepKeys.String()) // nodes check tokens only with keys from the store
	secret := harness.Decode[wire.LoggedIn](v.run.t, a).Secret
	if !v.checkRights(secret) {
		return ""
	}
	v.run.count(fsm.KindLogIn.String())
	return secret
}

func (v *guest) checkRights(secret string) bool {
	return v.expect("a write to its key", v.write(secret, v.prefix), http.StatusOK, http.StatusCreated) &&
		v.expect("a write to a foreign key", v.write(secret, "foreign/"), http.StatusForbidden)
}

// write goes to another node each time.
func (v *guest) write(secret, prefix string) harness.Answer {
	v.secret = secret
	v.node++
	return v.send("PUT", harness.KV(prefix+"key"), nil, "value")
}

// expect reports whether a has a wanted status. Otherwise the run fails, unless it is over, or a restore or
// a wrong clock explains a refusal.
func (v *guest) expect(what string, a harness.Answer, want ...int) bool {
	if slices.Contains(want, a.Status) {
		return true
	}
	if a.Status/100 == 2 || a.Status != 0 && !v.run.restoredSince(v.begin) && !v.run.hadSince(wallStep, v.begin) {
		v.run.fail("%s: %s gets %s", v.name, what, a)
	}
	return false
}

// hadSince reports whether a fault was active at any moment since a time.
func (r *run) hadSince(name string, since int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.active, func(a *active) bool { return a.name == name }) ||
		slices.ContainsFunc(r.past, func(a *active) bool { return a.name == name && a.to.Microseconds() >= since })
}

func credential(s wire.Secret, principal string) wire.Credential {
	return wire.Credential{ID: s.ID, Sum: s.Sum[:], Principal: principal}
}

// serveTLS starts a server at an IP address, and returns its URL and certificate.
func serveTLS(t *testing.T, ip string, handler http.Handler) (url, ca string) {
	public, private, _ := ed25519.GenerateKey(nil) // never fails
	template := &x509.Certificate{
		IPAddresses: []net.IP{net.ParseIP(ip)}, NotBefore: time.Now().Add(-year), NotAfter: time.Now().Add(year),
		IsCA: true, BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{
		Listener: listener,
		Config:   &http.Server{Handler: handler, ReadHeaderTimeout: harness.Patience, ErrorLog: log.New(io.Discard, "", 0)},
		TLS:      &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}}},
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}))
}
