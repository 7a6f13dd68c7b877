//go:build unix

package harness

import (
	"testing"

	"github.com/fencekv/fencekv/test/kit/proxy"
)

// Direction is one half of a connection.
type Direction = proxy.Direction

// The two directions of a connection.
const (
	Requests = proxy.Requests
	Answers  = proxy.Answers
)

// Proxy stands in front of one port of a node.
type Proxy struct {
	Client // sends requests to the node through the proxy
	*proxy.TCP
}

func newProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	p := proxy.NewTCP(t, target)
	return &Proxy{Client: NewClient(t, "http://"+p.Address()), TCP: p}
}

// Close ends the proxy.
func (p *Proxy) Close() {
	p.TCP.Close()
	p.CloseIdle()
}
