package certs

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
)

// Pin is the SHA-256 of a CA's certificate. It is enough to recognize servers with certificates from
// that CA, if they present the CA, too.
type Pin [sha256.Size]byte

func pinOf(ca *x509.Certificate) Pin { return sha256.Sum256(ca.Raw) }

// PinOf returns the pin of the CA that a trusted server presents. If it presents several, the highest
// one counts, because most certificates come from there. It returns nil if there is none.
func PinOf(server *tls.ConnectionState) *Pin {
	for _, chain := range server.VerifiedChains {
		for _, ca := range slices.Backward(chain[1:]) {
			if slices.ContainsFunc(server.PeerCertificates, ca.Equal) {
				pin := pinOf(ca)
				return &pin
			}
		}
	}
	return nil
}

var errOtherCA = errors.New("the server has no certificate from the CA that is expected here")

// Dial opens a TLS connection. It checks the server's certificate as usual, but trusts only the CA with
// this pin. Use it as http.Transport.DialTLSContext.
func (p Pin) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // VerifyConnection replaces the usual check, for which the CA must be known
		VerifyConnection: func(s tls.ConnectionState) error {
			return p.verify(s.PeerCertificates, host) // s.ServerName is empty for IP addresses
		},
	}}
	return dialer.DialContext(ctx, network, address)
}

func (p Pin) verify(presented []*x509.Certificate, host string) error {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	found := false
	for _, one := range presented[1:] {
		if pinOf(one) == p {
			roots.AddCert(one)
			found = true
		} else {
			between.AddCert(one)
		}
	}
	if !found {
		return errOtherCA
	}
	_, err := presented[0].Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: between})
	return err
}
