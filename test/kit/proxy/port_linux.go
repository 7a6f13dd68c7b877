package proxy

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// Port is a listener whose connections can fail without notice. Give it an IP address that nothing
// else uses, so that it gets the same port again after Down.
type Port struct {
	t        testing.TB
	address  net.Addr
	incoming chan net.Conn
	open     context.Context // ends with Close
	close    context.CancelFunc

	mu       sync.Mutex   // guards the fields below
	listener net.Listener // nil while it is down
	conns    []*portConn
	hangs    bool
	accepted int
}

// NewPort listens at a host and port. It ends with the test.
func NewPort(t testing.TB, address string) *Port {
	t.Helper()
	p := &Port{t: t, incoming: make(chan net.Conn)}
	p.open, p.close = context.WithCancel(context.Background())
	p.address = p.listen(address)
	t.Cleanup(func() { p.Close() })
	return p
}

// Addr implements net.Listener.
func (p *Port) Addr() net.Addr { return p.address }

// Accept implements net.Listener.
func (p *Port) Accept() (net.Conn, error) {
	select {
	case conn := <-p.incoming:
		return conn, nil
	case <-p.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It also breaks every connection.
func (p *Port) Close() error {
	p.close()
	p.Down()
	return nil
}

// Accepted returns how many connections clients have opened.
func (p *Port) Accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// Reset breaks the open connections.
func (p *Port) Reset() { p.each(func(c *portConn) { reset(c.Conn) }) }

// Stall discards the data of the open connections, although TCP still acknowledges it. New ones work.
func (p *Port) Stall() { p.each(func(c *portConn) { c.silent.Store(true) }) }

// Forget drops all packets of the open connections, like a NAT that has lost its table. New ones work.
func (p *Port) Forget() {
	p.each(func(c *portConn) {
		c.silent.Store(true)
		if err := dropPackets(c.Conn.(*net.TCPConn)); err != nil && !errors.Is(err, net.ErrClosed) {
			p.t.Error(err)
		}
	})
}

// Hang stalls all connections, also new ones, like a process that is stopped.
func (p *Port) Hang() {
	p.mu.Lock()
	p.hangs = true
	p.mu.Unlock()
	p.Stall()
}

// Block drops all packets, also those that open a connection, like a firewall.
func (p *Port) Block() {
	p.mu.Lock()
	err := dropPackets(p.listener.(*net.TCPListener))
	p.mu.Unlock()
	if err != nil {
		p.t.Error(err)
	}
	p.Forget()
}

// Down breaks the open connections and refuses new ones, like a process that was killed.
func (p *Port) Down() {
	p.mu.Lock()
	if p.listener != nil {
		p.listener.Close()
		p.listener = nil
	}
	p.mu.Unlock()
	p.Reset()
}

// Up accepts connections again after Down.
func (p *Port) Up() { p.listen(p.address.String()) }

func (p *Port) listen(address string) net.Addr {
	config := net.ListenConfig{KeepAlive: -1} // probes would be a sign of life
	config.SetMultipathTCP(false)             // it takes no packet filter
	listener, err := config.Listen(p.open, "tcp", address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener = listener
	go p.serve(listener)
	return listener.Addr()
}

func (p *Port) serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		c := &portConn{Conn: conn}
		p.mu.Lock()
		p.accepted++
		p.conns = append(p.conns, c)
		c.silent.Store(p.hangs)
		if p.listener != listener { // Down has just missed it
			reset(conn)
		}
		p.mu.Unlock()
		select {
		case p.incoming <- c:
		case <-p.open.Done():
		}
	}
}

func (p *Port) each(change func(*portConn)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		change(c)
	}
}

// portConn is the server's end of a connection. Once it is silent, not even its end reaches the client.
type portConn struct {
	net.Conn
	silent atomic.Bool
}

func (c *portConn) Read(data []byte) (int, error) {
	for {
		n, err := c.Conn.Read(data)
		if err != nil || !c.silent.Load() {
			return n, err
		}
	}
}

func (c *portConn) Write(data []byte) (int, error) {
	if c.silent.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (c *portConn) Close() error {
	if c.silent.Load() {
		return nil
	}
	return c.Conn.Close()
}
