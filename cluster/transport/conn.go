package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// quickConn is a TLS connection whose Close never waits. That of tls.Conn first says goodbye, which
// takes seconds if the other node has stopped reading.
//
// It has no method ConnectionState. With one, net/http would expect to learn from TLS whether the
// other side speaks HTTP/2.
type quickConn struct {
	net.Conn          // the *tls.Conn
	under    net.Conn // what it uses
}

func newQuickConn(c *tls.Conn) quickConn { return quickConn{c, c.NetConn()} }

// agreed returns the protocol that the handshake has chosen.
func (c quickConn) agreed() string { return c.Conn.(*tls.Conn).ConnectionState().NegotiatedProtocol }

// Close implements net.Conn.
func (c quickConn) Close() error { return c.under.Close() }

// memberConn is an accepted connection of a member. It ends when the member is removed.
type memberConn struct {
	quickConn
	id   raft.ServerID
	node Node
}

// Member returns the server ID of the node at the other end.
func (c *memberConn) Member() string { return string(c.id) }

// Read implements net.Conn.
func (c *memberConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.node.Expects(c.id) { // TLS can return data together with an error
		return 0, errors.Join(errors.New("not a member any more"), c.Close())
	}
	return n, err
}

// begunConn is a connection whose first byte was read already.
type begunConn struct {
	net.Conn
	first []byte // empty after it was read again
}

// tlsHandshake is the first byte of every TLS connection.
const tlsHandshake = 0x16

// readFirstByte waits for a new connection to begin a TLS handshake. Anything else gets no answer.
func readFirstByte(conn net.Conn) (*begunConn, error) {
	first := make([]byte, 1)
	if err := conn.SetDeadline(time.Now().Add(firstByteLimit)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, err
	}
	if first[0] != tlsHandshake {
		return nil, errors.New("it does not speak TLS")
	}
	return &begunConn{conn, first}, nil
}

// Read implements net.Conn.
func (c *begunConn) Read(b []byte) (int, error) {
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}
