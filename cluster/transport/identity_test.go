package transport

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/certs"
)

// authority issues certificates, as that of a company does.
type authority struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

func newAuthority(t *testing.T, name string) authority {
	t.Helper()
	a := authority{&x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}, keyOf(name)}
	a.Certificate = a.issue(t, a.Certificate, a.key)
	return a
}

func (a authority) issue(t *testing.T, template *x509.Certificate, key ed25519.PrivateKey) *x509.Certificate {
	t.Helper()
	encoded, err := x509.CreateCertificate(nil, template, a.Certificate, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	made, err := x509.ParseCertificate(encoded)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

// certify returns a certificate with these URIs for the key of a node. It ends after life.
func (a authority) certify(t *testing.T, node string, life time.Duration, uris ...string) *certs.Content {
	t.Helper()
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(life)}
	for _, text := range uris {
		uri, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		leaf.URIs = append(leaf.URIs, uri)
	}
	made := a.issue(t, leaf, keyOf(node))
	return &certs.Content{Pair: &tls.Certificate{Certificate: [][]byte{made.Raw}, PrivateKey: keyOf(node), Leaf: made}}
}

// If this fails, a node accepts somebody whom the company's authority has not approved, or the authority
// can admit a node that is no member. Or members refuse each other while this is switched on.
func TestAuthorityBetweenNodes(t *testing.T) {
	ours, other := newAuthority(t, "ours"), newAuthority(t, "other")
	presents := ours.certify(t, "b", time.Hour, "fencekv://node/b")
	demands := *presents
	demands.CAs = []*x509.Certificate{ours.Certificate}
	for name, try := range map[string]struct {
		key    string         // of the node that speaks to b
		issued *certs.Content // its certificate; nil for the one it makes itself
		b      *certs.Content
		accept bool
	}{
		"a member":                  {"a", ours.certify(t, "a", time.Hour, "fencekv://node/a"), &demands, true},
		"with further names":        {"a", ours.certify(t, "a", time.Hour, "spiffe://prod/a", "fencekv://node/a"), &demands, true},
		"without a certificate":     {"a", nil, &demands, false},
		"of another authority":      {"a", other.certify(t, "a", time.Hour, "fencekv://node/a"), &demands, false},
		"expired":                   {"a", ours.certify(t, "a", -time.Minute, "fencekv://node/a"), &demands, false},
		"under another name":        {"a", ours.certify(t, "a", time.Hour, "fencekv://node/b"), &demands, false},
		"without a name":            {"a", ours.certify(t, "a", time.Hour), &demands, false},
		"of a client":               {"a", ours.certify(t, "a", time.Hour, "fencekv://principal/a"), &demands, false},
		"of a client and a node":    {"a", ours.certify(t, "a", time.Hour, "fencekv://node/a", "fencekv://principal/a"), &demands, false},
		"a stranger":                {"c", ours.certify(t, "c", time.Hour, "fencekv://node/c"), &demands, false},
		"a stranger as a member":    {"c", ours.certify(t, "c", time.Hour, "fencekv://node/a"), &demands, false},
		"before b demands it":       {"a", nil, presents, true},
		"before b has one":          {"a", ours.certify(t, "a", time.Hour, "fencekv://node/a"), nil, true},
		"expired, but not demanded": {"a", ours.certify(t, "a", -time.Minute, "fencekv://node/a"), presents, true},
	} {
		t.Run(name, func(t *testing.T) {
			port := func(name string, issued *certs.Content) *Port {
				p, err := Listen(Config{
					Bind: "127.0.0.1:0", Self: serverID(name), Key: keyOf(name), Issued: func() *certs.Content { return issued },
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = p.Close() })
				p.Serve(&testNode{cluster: "c1", serve: echo})
				return p
			}
			there, here := port(try.key, try.issued), port("b", try.b)
			if _, err := call(t, there, here, b, "hi"); (err == nil) != try.accept {
				t.Errorf("it calls b: %v, want success: %v", err, try.accept)
			}
			if _, err := call(t, here, there, a, "hi"); (err == nil) != try.accept {
				t.Errorf("b calls it: %v, want success: %v", err, try.accept)
			}
		})
	}
}
