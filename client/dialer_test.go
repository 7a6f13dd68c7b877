package client_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program that knows its cluster by one name stops when the first address of that name
// fails, or has to restart when the addresses change.
func TestNameWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	for name, plain := range map[string]bool{"link": false, "plain HTTP": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			good := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(wire.HeaderNode, "n1")
			}))
			defer good.Close()
			_, port, _ := net.SplitHostPort(good.Listener.Addr().String())
			listen := func(host string) net.Listener {
				l, err := net.Listen("tcp", net.JoinHostPort(host, port))
				if err != nil {
					t.Skipf("needs more loopback addresses: %v", err)
				}
				t.Cleanup(func() { l.Close() })
				return l
			}
			listen("127.0.0.2") // hangs
			go http.Serve(listen("127.0.0.3"), http.NotFoundHandler())
			listen("127.0.0.4").Close()

			// The address that hangs uses up a third of the timeout.
			c, err := connect(t, client.Config{Endpoints: []string{"http://localhost:" + port}, PlainHTTP: plain, Timeout: 6 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			var mu sync.Mutex
			addresses := []string{"127.0.0.3"}
			c.Resolve(func(string) []string {
				mu.Lock()
				defer mu.Unlock()
				answer := slices.Clone(addresses)
				slices.Reverse(addresses) // like a DNS server that shuffles
				return answer
			})
			read := client.Call{Method: http.MethodGet, Path: wire.RouteKV}
			if _, err := c.Do(t.Context(), read); !is[*client.UnavailableError](err) {
				t.Fatalf("with only a web server: %v", err)
			}
			mu.Lock()
			addresses = []string{"127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.1"}
			mu.Unlock()
			if _, err := c.Do(t.Context(), read); err != nil {
				t.Errorf("with a node at the last address: %v", err)
			}
		})
	}
}
