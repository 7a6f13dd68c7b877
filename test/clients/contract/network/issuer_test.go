//go:build linux

package network

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// issueBelowRoot returns a certificate from an issuing CA, as a company has one below its root. The client gets only
// the file of that CA.
func (s *site) issueBelowRoot() *tls.Certificate {
	newCA := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	}
	issuer := sign(s.t, newCA("issuing CA"), sign(s.t, newCA("root"), nil))
	s.trustedFile = filepath.Join(s.t.TempDir(), "issuer.pem")
	must(s.t, os.WriteFile(s.trustedFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Leaf.Raw}), 0o600))
	certificate := sign(s.t, &x509.Certificate{DNSNames: []string{s.name}}, issuer)
	certificate.Certificate = append(certificate.Certificate, issuer.Leaf.Raw)
	return certificate
}

// sign makes a certificate with a new key. Without a parent, it signs itself.
func sign(t *testing.T, template *x509.Certificate, parent *tls.Certificate) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
