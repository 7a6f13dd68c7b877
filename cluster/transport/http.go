package transport

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// httpListener accepts the connections on which other members forward HTTP requests.
type httpListener struct {
	port   *Port
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// HTTP returns a listener for an HTTP server. Its connections have a method Member, which returns
// the server ID of the node that forwards requests on it.
func (p *Port) HTTP() net.Listener { return &p.http }

// Accept implements net.Listener.
func (l *httpListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
	case <-l.port.closed:
	}
	return nil, net.ErrClosed
}

// Addr implements net.Listener.
func (l *httpListener) Addr() net.Addr { return l.port.address }

// Close implements net.Listener. It leaves the port open.
func (l *httpListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// DialHTTP opens a connection to the HTTP server of the member id at address within limit. The
// connection closes itself if it has died silently. For that, the caller must send a ping whenever it has
// read nothing for half a second.
func (p *Port) DialHTTP(ctx context.Context, id raft.ServerID, address raft.ServerAddress, limit time.Duration) (net.Conn, error) {
	return p.dialGuarded(ctx, protocolHTTP, target{id, address}, limit, httpPinger{})
}

// httpPinger leaves pings to HTTP/2.
type httpPinger struct{}

func (httpPinger) waits() bool { return false }
func (httpPinger) ping() int   { return 0 }
