package proxy

import (
	"context"
	"net"
	"sync"
	"testing"
)

// Hosts lets connections seem to come from other machines. macOS has no loopback address but 127.0.0.1,
// so a test can't bind its end to 127.0.0.2. The zero value is ready to use.
type Hosts struct {
	mu     sync.Mutex        // held during a dial, so that no listener asks before the entry exists
	origin map[string]net.IP // of connections that wait to be accepted, by their two real addresses
}

// Listen returns a listener on 127.0.0.1 that reports the addresses given to From. It ends with the test.
func (h *Hosts) Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return &hostsListener{listener, h}
}

// From returns a function that dials a listener of h as the machine with an IP address.
func (h *Hosts) From(ip string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if h.origin == nil {
			h.origin = map[string]net.IP{}
		}
		h.origin[conn.LocalAddr().String()+" "+conn.RemoteAddr().String()] = net.ParseIP(ip)
		return conn, nil
	}
}

type hostsListener struct {
	net.Listener
	hosts *Hosts
}

func (l *hostsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.hosts.mu.Lock()
	defer l.hosts.mu.Unlock()
	ends := conn.RemoteAddr().String() + " " + conn.LocalAddr().String()
	ip, found := l.hosts.origin[ends]
	if !found {
		return conn, nil
	}
	delete(l.hosts.origin, ends)
	return &hostConn{conn.(*net.TCPConn), &net.TCPAddr{IP: ip, Port: conn.RemoteAddr().(*net.TCPAddr).Port}}, nil
}

type hostConn struct {
	*net.TCPConn
	remote net.Addr
}

func (c *hostConn) RemoteAddr() net.Addr { return c.remote }
