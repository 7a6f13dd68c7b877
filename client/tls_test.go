package client_test

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program must restart whenever its certificate or its CA is replaced, or some of
// its calls fail meanwhile.
func TestCertificatesAreReadAgain(t *testing.T) {
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	node, err := ca.Node("n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	own, err := ca.Client("web")
	if err != nil {
		t.Fatal(err)
	}
	var seen atomic.Value // serial number of the client's certificate in the last call
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen.Store(r.TLS.PeerCertificates[0].SerialNumber.String())
		w.Header().Set(wire.HeaderNode, "n1")
	}))
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		content, err := node.Files().Load(nil)
		if err != nil {
			return nil, err
		}
		return &tls.Config{
			Certificates: []tls.Certificate{*content.Pair}, ClientCAs: content.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
		}, nil
	}}
	server.StartTLS()
	defer server.Close()
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, TLS: client.TLSFiles(own.Files())})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for step := range 3 {
		all, err := ca.Rotate()
		if err != nil {
			t.Fatal(err)
		}
		want := all[0].SerialNumber.String() // that of clients/web
		seen.Store("")
		for end := time.Now().Add(time.Minute); seen.Load() != want; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("step %d: the client still uses its old certificate", step+1)
			}
			if _, err := c.Do(t.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteHealth}); err != nil {
				t.Fatalf("step %d: %v", step+1, err)
			}
		}
	}
}
