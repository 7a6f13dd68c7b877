package certs_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/internal/certs"
)

// If this fails, a new node sends its join secret to whoever answers at the address of the cluster, or it
// can't join.
func TestPin(t *testing.T) {
	ours, other := makeCA(t), makeCA(t)
	node, foreign := load(t, ours.Node), load(t, other.Node)
	client := load(t, func(name string, _ []string) (authority.Issued, error) { return ours.Client(name) })
	caOf := func(c *certs.Content) [][]byte { return [][]byte{c.CAs[0].Raw} }

	var pin *certs.Pin
	server := serve(t, "127.0.0.1:0", node.Pair.Certificate, node)
	conn, err := tls.Dial("tcp", server, node.ClientConfig())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	state := conn.ConnectionState()
	if pin = certs.PinOf(&state); pin == nil {
		t.Fatal("the node presents no CA")
	}
	for name, try := range map[string]struct {
		address string
		chain   [][]byte
		key     *certs.Content
		accept  bool
	}{
		"a node":                         {"127.0.0.1:0", node.Pair.Certificate, node, true},
		"a node that presents no CA":     {"127.0.0.1:0", node.Pair.Certificate[:1], node, false},
		"a node at another address":      {"127.0.0.2:0", node.Pair.Certificate, node, false},
		"another CA":                     {"127.0.0.1:0", foreign.Pair.Certificate, foreign, false},
		"another CA that presents ours":  {"127.0.0.1:0", append(foreign.Pair.Certificate[:1:1], caOf(node)...), foreign, false},
		"a client of the same authority": {"127.0.0.1:0", append(client.Pair.Certificate[:1:1], caOf(node)...), client, false},
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := pin.Dial(t.Context(), "tcp", serve(t, try.address, try.chain, try.key))
			if err == nil {
				conn.Close()
			}
			if (err == nil) != try.accept {
				t.Errorf("%v, want it to be accepted: %v", err, try.accept)
			}
		})
	}
}

func makeCA(t *testing.T) *authority.Authority {
	t.Helper()
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func load(t *testing.T, issue func(name string, hosts []string) (authority.Issued, error)) *certs.Content {
	t.Helper()
	issued, err := issue("n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	content, err := issued.Files().Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// serve starts a server that presents chain. It returns its address.
func serve(t *testing.T, address string, chain [][]byte, key *certs.Content) string {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Skip("this system has only one loopback address:", err)
	}
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	_ = s.Listener.Close()
	s.Listener = listener
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: chain, PrivateKey: key.Pair.PrivateKey}}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return listener.Addr().String()
}
