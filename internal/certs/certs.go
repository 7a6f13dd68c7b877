// Package certs reads certificates and keys from their files. They are replaced while programs run, so
// it reads them again and again, and gives out only what is complete and fits together.
package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Files are the PEM files of one side of a TLS connection. Each may be missing.
type Files struct {
	CA   string // certificates of the CAs that the other side's certificate may come from
	Cert string // own certificate, followed by those between it and its CA
	Key  string // private key of Cert
}

// Content is what was in the files. It never changes.
type Content struct {
	CAs  []*x509.Certificate
	Pair *tls.Certificate // nil without Files.Cert; its Leaf is set
	Ends time.Time        // when Pair expires, or before that one of the CAs in the files that it depends on

	ca, cert, key string // the text of the files
}

// Load reads the files. If they still hold what last came from, it returns last, which may be nil.
func (f Files) Load(last *Content) (*Content, error) { return f.LoadWithKey(nil, last) }

// LoadWithKey is Load for a certificate whose key is not in a file.
func (f Files) LoadWithKey(key crypto.PrivateKey, last *Content) (*Content, error) {
	c := &Content{}
	if key != nil {
		encoded, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return nil, err
		}
		c.key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}))
	}
	for _, file := range []struct {
		path string
		text *string
	}{{f.CA, &c.ca}, {f.Cert, &c.cert}, {f.Key, &c.key}} {
		if file.path == "" {
			continue
		}
		text, err := ReadPEM(file.path)
		if err != nil {
			return nil, err
		}
		*file.text = string(text)
	}
	if last != nil && last.ca == c.ca && last.cert == c.cert && last.key == c.key {
		return last, nil
	}
	if f.CA != "" {
		var err error
		if c.CAs, err = Parse([]byte(c.ca)); err != nil {
			return nil, fmt.Errorf("%s: %w", f.CA, err)
		}
	}
	if f.Cert != "" {
		pair, err := tls.X509KeyPair([]byte(c.cert), []byte(c.key))
		if err != nil && f.Key == "" {
			return nil, fmt.Errorf("%s is no certificate for the given key: %w", f.Cert, err)
		}
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", f.Cert, f.Key, err)
		}
		chain, _ := Parse([]byte(c.cert)) // the other side judges what can't be read here
		c.Pair, c.Ends = &pair, chainEnd(pair.Leaf, slices.Concat(chain, c.CAs))
	}
	return c, nil
}

// chainEnd returns until when c and one chain of its signers among others are valid.
func chainEnd(c *x509.Certificate, others []*x509.Certificate) time.Time {
	if isSignedBy(c, c) {
		return c.NotAfter
	}
	var latest time.Time
	others = slices.DeleteFunc(slices.Clone(others), c.Equal)
	for _, signer := range others {
		if !isSignedBy(c, signer) {
			continue
		}
		if end := chainEnd(signer, others); end.After(latest) {
			latest = end
		}
	}
	if latest.IsZero() || latest.After(c.NotAfter) {
		return c.NotAfter
	}
	return latest
}

func isSignedBy(c, signer *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, signer.RawSubject) && c.CheckSignatureFrom(signer) == nil
}

// Pool returns the CAs for a tls.Config. Without Files.CA it returns nil.
func (c *Content) Pool() *x509.CertPool {
	if c.CAs == nil {
		return nil
	}
	pool := x509.NewCertPool()
	for _, ca := range c.CAs {
		pool.AddCert(ca)
	}
	return pool
}

// Parse returns all certificates in PEM text. It refuses a file without any, because trusting
// nobody is never what its owner wants.
func Parse(text []byte) (all []*x509.Certificate, err error) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, certificate)
	}
	if len(all) == 0 {
		return nil, errors.New("holds no PEM certificate")
	}
	return all, nil
}

// ClientConfig returns the configuration for connections to servers. Without Files.CA they are
// checked against the CAs of the system.
func (c *Content) ClientConfig() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.Pool()}
	if c.Pair != nil {
		cfg.Certificates = []tls.Certificate{*c.Pair}
	}
	return cfg
}
