package client_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program whose certificates are not in files can't reach its cluster, or trusts
// any server.
func TestTLSTransport(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(wire.HeaderNode, "n1")
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	call := func(config *tls.Config) error {
		c, err := client.New(client.Config{Endpoints: []string{server.URL}, Transport: client.NewTLSTransport(config)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Do(t.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteHealth})
		return err
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(server.Certificate())
	if err := call(&tls.Config{RootCAs: trusted}); err != nil {
		t.Errorf("with the server's CA: %v", err)
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](call(nil)); !untrusted {
		t.Error("without the server's CA, the certificate was not refused")
	}
}
