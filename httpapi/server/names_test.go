package server

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a node is ready but refuses the clients that call it by one of its names.
func TestOwnNames(t *testing.T) {
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	issued, err := ca.Node("n1", []string{"kv.test"})
	if err != nil {
		t.Fatal(err)
	}
	s, err := Start(Options{HTTP: "127.0.0.1:0", TLS: issued.Files(), Node: cluster.Config{
		Name: "n1", Dir: t.TempDir(), HTTPAddress: "https://kv3.test:8700", RaftBind: "127.0.0.1:0", RaftAdvertise: "inner.test:8701",
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(time.Minute)
	arrived := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP("192.0.2.3"), Port: 8700})
	for host, want := range map[string]string{
		"kv3.test": "own", "KV3.test.": "own", "inner.test": "own", "192.0.2.3": "own", "127.0.1.1": "own", "localhost": "own",
		"kv.test": "shared", "other.test": "refused", "192.0.2.4": "refused",
	} {
		response := httptest.NewRecorder()
		s.handler.ServeHTTP(response, httptest.NewRequestWithContext(arrived, "PUT", "https://"+host+":8700/v1/kv/k?wrong", strings.NewReader("v")))
		got := "own"
		if response.Code == http.StatusMisdirectedRequest {
			got = "refused"
		} else if response.Header().Get(wire.HeaderProxied) != "" {
			got = "shared"
		}
		if got != want {
			t.Errorf("%s is %s, want %s", host, got, want)
		}
	}
}

// If this fails, a node tells others an address that only its own machine has for its name.
func TestOwnAddress(t *testing.T) {
	for configured, want := range map[string]string{"kv3.test:0": "kv3.test:8700", "127.0.1.1:0": "127.0.1.1:8700", "localhost:8700": "127.0.1.1:8700"} {
		if got := ownAddress(configured, &net.TCPAddr{IP: net.IPv4(127, 0, 1, 1), Port: 8700}); got != want {
			t.Errorf("%s becomes %s, want %s", configured, got, want)
		}
	}
}

// If this fails, nothing tells an operator why the other machines can't connect.
func TestLoopbackNames(t *testing.T) {
	hosts := map[string]string{"debian": "127.0.1.1", "neighbor": "127.0.0.2", "remote": "192.0.2.1"}
	resolve := func(host string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(hosts[host])} }
	for _, c := range []struct {
		listen, join string
		want         []string
	}{
		{"debian", "https://remote", []string{"debian"}},
		{"debian", "", []string{"debian"}},
		{"debian", "https://neighbor", nil},
		{"remote", "https://remote", nil},
		{"localhost", "https://remote", nil},
	} {
		o := Options{HTTP: c.listen + ":8700", Node: cluster.Config{RaftBind: c.listen + ":8701", Join: c.join}}
		if got := findLoopbackNames(o, resolve); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
