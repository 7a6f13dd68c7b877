package transport

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/certs"
)

// Every connection is TLS 1.3, and both sides prove who they are. A certificate has the node's name and
// public key, and both together make its server ID. So nobody can have the ID of another node, and a
// certificate needs no authority: each node signs its own.
//
// Some companies only allow certificates from their own authority. It can issue them for the same keys.
// Then it has to agree to a connection, too. It can't admit anybody who is no member.

// NodeURI is the beginning of the URI that names a node in its certificate. Those of clients have other
// URIs, so that neither can be used as the other, even if both come from one authority.
const NodeURI = "fencekv://node/"

const instanceIDSize = 16 // bytes, written as hex

var errNoNode = errors.New("this is not the certificate of a node: it needs an Ed25519 key and one URI " + NodeURI + "NAME")

// InstanceID returns the hash of a node's public key. It is the last part of the node's server ID.
func InstanceID(key ed25519.PublicKey) string {
	encoded, _ := x509.MarshalPKIXPublicKey(key) // never fails for this kind of key
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:instanceIDSize])
}

// URIs returns what names a node in its certificate.
func URIs(node string) []*url.URL {
	uri, _ := url.Parse(NodeURI + node) // never fails for the name of a node
	return []*url.URL{uri}
}

// tlsConfig returns what both sides of a connection need. Without session tickets, every connection
// proves the keys again.
func tlsConfig(cfg *Config) (*tls.Config, error) {
	name := strings.TrimSuffix(string(cfg.Self), "-"+InstanceID(cfg.Key.Public().(ed25519.PublicKey)))
	// Nobody checks the dates, so they are missing. Nodes need no clock.
	template := &x509.Certificate{SerialNumber: big.NewInt(1), URIs: URIs(name)}
	encoded, err := x509.CreateCertificate(rand.Reader, template, template, cfg.Key.Public(), cfg.Key)
	if err != nil {
		return nil, fmt.Errorf("make certificate: %w", err)
	}
	own := &tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: cfg.Key}
	present := func() (*tls.Certificate, error) {
		if issued := cfg.Issued(); issued != nil {
			return issued.Pair, nil
		}
		return own, nil
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return present() },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return present() },
		NextProtos:             []string{protocolRaft, protocolCalls, protocolHTTP, protocolPipeline},
		SessionTicketsDisabled: true,

		// Identify replaces the usual checks, on both sides.
		ClientAuth:         tls.RequireAnyClientCert,
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := Identify(s.PeerCertificates, cfg.Issued())
			return err
		},

		// Otherwise large writes begin with many small packets.
		DynamicRecordSizingDisabled: true,
	}, nil
}

// Identify returns the server ID of the node that a certificate belongs to. The certificates between it
// and its CA follow it. If issued has CAs, it must come from one of them.
func Identify(chain []*x509.Certificate, issued *certs.Content) (raft.ServerID, error) {
	certificate, name := chain[0], ""
	for _, uri := range certificate.URIs {
		if uri.Scheme != "fencekv" {
			continue
		}
		named, ok := strings.CutPrefix(uri.String(), NodeURI)
		if !ok || name != "" {
			return "", errNoNode
		}
		name = named
	}
	key, ok := certificate.PublicKey.(ed25519.PublicKey)
	if !ok || name == "" {
		return "", errNoNode
	}
	if issued != nil && issued.CAs != nil {
		between := x509.NewCertPool()
		for _, one := range chain[1:] {
			between.AddCert(one)
		}
		// Nodes are servers and clients to each other. The URI says what the certificate is for.
		uses := []x509.ExtKeyUsage{x509.ExtKeyUsageAny}
		if _, err := certificate.Verify(x509.VerifyOptions{Roots: issued.Pool(), Intermediates: between, KeyUsages: uses}); err != nil {
			return "", fmt.Errorf("certificate of node %s: %w", name, err)
		}
	}
	return raft.ServerID(name + "-" + InstanceID(key)), nil
}
