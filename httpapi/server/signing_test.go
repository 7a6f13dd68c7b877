package server

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// If this fails, the floor of handshakes doesn't follow the key that the node has now.
func TestSigningTimeFollowsTheKey(t *testing.T) {
	p := newPKI(t)
	c := must(loadCertificates(p.node, "https://localhost", hclog.NewNullLogger()))
	usual := c.signingTime()
	if usual <= 0 {
		t.Fatalf("the key of tls init signs in %s", usual)
	}
	change := func(key crypto.Signer) time.Duration {
		template := &x509.Certificate{DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour)}
		for file, block := range map[string]*pem.Block{
			p.node.Cert: {Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))},
			p.node.Key:  {Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))},
		} {
			if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.load(); err != nil {
			t.Fatal(err)
		}
		return c.signingTime()
	}
	slow := change(must(rsa.GenerateKey(rand.Reader, 2048)))
	quick := change(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	t.Logf("ECDSA %s, RSA %s, Ed25519 %s", usual, slow, quick)
	if slow <= usual {
		t.Errorf("RSA signs in %s, and ECDSA in %s", slow, usual)
	}
	if quick <= 0 || quick == slow {
		t.Errorf("Ed25519 signs in %s, after RSA in %s", quick, slow)
	}
}
