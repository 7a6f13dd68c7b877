package bubble

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/test/kit/proxy"
	"github.com/fencekv/fencekv/test/kit/sim"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// routes leads from the addresses in URLs to those of the simulated network. URLs are on loopback, so
// that credentials need no TLS, and a call that misses the simulated network doesn't leave this machine.
type routes struct {
	targets sync.Map     // of *net.TCPAddr, by host:port
	added   atomic.Int64 // how many
}

// add returns a new URL that leads to target.
func (r *routes) add(target *net.TCPAddr) string {
	address := fmt.Sprint("127.0.0.1:", r.added.Add(1))
	r.targets.Store(address, target)
	return "http://" + address
}

func (r *routes) dial(simulated dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		target, known := r.targets.Load(address)
		if !known {
			return nil, sim.ErrRefused
		}
		return simulated(ctx, network, target.(*net.TCPAddr).String())
	}
}

// Dial connects the machine Clients to the host and port of a URL.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.routes.dial(c.Net.Dial(c.life, Clients))(ctx, network, address)
}

// Transport returns a new transport that uses Dial.
func (c *Cluster) Transport() *http.Transport { return &http.Transport{DialContext: c.Dial} }

// Serve runs a server on the machine Clients until the test ends, and returns its URL.
func (c *Cluster) Serve(handler http.Handler) string {
	number := 1000 + int(c.routes.added.Load())
	server, listener := &http.Server{Handler: handler}, c.Net.Listen(Clients, number)
	go func() { _ = server.Serve(listener) }()
	c.t.Cleanup(func() { _ = server.Close() })
	return c.routes.add(c.Net.Address(Clients, number))
}

// Proxy returns proxy.HTTP for the node.
func (n *Node) Proxy() *httputil.ReverseProxy {
	forward := proxy.HTTP(n.URL)
	forward.Transport = n.cluster.Transport()
	return forward
}
