package client

import (
	"crypto/tls"
	"net/http"

	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/internal/certs"
)

// TLSFiles are the PEM files for https endpoints. The client notices when they change, so a program
// can run for years while its certificates are renewed.
type TLSFiles struct {
	CA   string // certificates of the CAs to trust; default: those of the system
	Cert string // your client certificate; default: none
	Key  string // the private key of Cert
}

// NewTransport returns the transport that a Client uses by default. Use it if you want to wrap that
// transport.
func NewTransport(files TLSFiles) (http.RoundTripper, error) {
	return ways.NewTransport(certs.Files(files), nil)
}

// NewTLSTransport returns a transport like that of NewTransport, which uses config for https
// endpoints. Put it into Config.Transport if your certificates are not in files, for example because
// they come from a secret store. A nil config trusts the CAs of the system.
func NewTLSTransport(config *tls.Config) http.RoundTripper { return ways.NewTLSTransport(config) }
