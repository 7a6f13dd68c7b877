package client

import (
	"crypto/tls"
	"net/http"

	"github.com/fencekv/fencekv/internal/certs"
)

// NewTLSTransport returns a transport like that of NewTransport, which uses config for https
// endpoints. Put it into Config.Transport if your certificates are not in files, for example because
// they come from a secret store. A nil config trusts the CAs of the system.
func NewTLSTransport(config *tls.Config) http.RoundTripper {
	transport := newHTTPTransport(new(certs.Content))
	if config != nil {
		transport.TLSClientConfig = config.Clone() // net/http changes it
	}
	return transport
}
