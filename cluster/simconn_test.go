package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	tcp "net"
	"os"
	"syscall"
	"time"
)

// Connections of the simulated network. They behave as TCP does when packets are lost:
// bytes arrive in order or not at all, and neither end learns of the loss.

// simWindow is how many bytes may be on their way before a writer has to wait.
const simWindow = 256 << 10

// simKeepAlive is how long a connection can be silent before the kernel closes it. In reality this
// takes minutes.
const simKeepAlive = 20 * time.Second

var (
	errRefused error = syscall.ECONNREFUSED
	errReset         = errors.New("connection reset")
)

// simPort accepts the connections to one node.
type simPort struct {
	address  *tcp.TCPAddr
	arrivals chan tcp.Conn
	closed   chan struct{}
}

func newSimPort(place int) *simPort {
	return &simPort{address: simAddress(place, simPeerPort), arrivals: make(chan tcp.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (p *simPort) Accept() (tcp.Conn, error) {
	select {
	case conn := <-p.arrivals:
		return conn, nil
	case <-p.closed:
		return nil, tcp.ErrClosed
	}
}

// Addr implements net.Listener.
func (p *simPort) Addr() tcp.Addr { return p.address }

// Close implements net.Listener. It is called once.
func (p *simPort) Close() error {
	close(p.closed)
	return nil
}

// simConn is one end of a connection. The network's mutex guards it.
type simConn struct {
	net             *simNet
	in, out         *simPipe
	local, remote   *tcp.TCPAddr
	closed          bool
	readBy, writeBy time.Time
}

// simPipe is one direction of a connection.
type simPipe struct {
	simMessage              // describes what it carries; the kind is that of the newest call
	packets    []*simPacket // not read yet
	size       int          // their bytes
	started    bool         // the greeting, which says the kind, was written
	mute       bool         // nothing arrives any more
	broken     bool         // both ends get an error
	changed    chan struct{}
}

type simPacket struct {
	data    []byte // nothing means the end of the stream
	arrives time.Time
	lost    bool
	held    bool // by a simHold
}

// dial connects a node to an address as net.Dialer does.
// It gives up when the calling node crashes.
func (net *simNet) dial(life context.Context, from string) func(context.Context, string, string) (tcp.Conn, error) {
	return func(ctx context.Context, _, address string) (tcp.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(life, cancel)()
		to := net.nameAt(address)
		if to == "" {
			return nil, errRefused
		}
		if err := net.deliver(ctx, simMessage{from: from, to: to}); err != nil {
			return nil, err
		}
		net.mu.Lock()
		port, refusing := net.nodes[to].port, net.refusing[[2]string{from, to}]
		net.mu.Unlock()
		if err := net.deliver(ctx, simMessage{from: to, to: from, answer: true}); err != nil {
			return nil, err
		}
		if port == nil || refusing {
			return nil, errRefused
		}
		here, there := net.connect(from, to)
		if life.Err() != nil {
			_ = here.Close()
			return nil, life.Err()
		}
		select {
		case port.arrivals <- there:
			return here, nil
		case <-port.closed:
			_ = here.Close()
			_ = there.Close()
			return nil, errRefused
		}
	}
}

func (net *simNet) connect(from, to string) (here, there *simConn) {
	net.mu.Lock()
	defer net.mu.Unlock()
	forth := &simPipe{simMessage: simMessage{from: from, to: to}, changed: make(chan struct{})}
	back := &simPipe{simMessage: simMessage{from: to, to: from, answer: true}, changed: make(chan struct{})}
	net.dials++
	here = &simConn{net: net, in: back, out: forth, local: simAddress(net.place(from), 10_000+net.dials), remote: simAddress(net.place(to), simPeerPort)}
	there = &simConn{net: net, in: forth, out: back, local: here.remote, remote: here.local}
	net.conns[here], net.conns[there] = true, true
	return here, there
}

// simPeerPort is the port on which every node listens for the others.
const simPeerPort = 8701

func simAddress(place, port int) *tcp.TCPAddr {
	return &tcp.TCPAddr{IP: tcp.IPv4(10, 0, 0, byte(place+1)), Port: port}
}

// LocalAddr implements net.Conn.
func (c *simConn) LocalAddr() tcp.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *simConn) RemoteAddr() tcp.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *simConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *simConn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, t, c.in) }

// SetWriteDeadline implements net.Conn.
func (c *simConn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeBy, t, c.out) }

func (c *simConn) setDeadline(which *time.Time, t time.Time, p *simPipe) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return tcp.ErrClosed
	}
	*which = t
	p.wake()
	return nil
}

// Read implements net.Conn.
func (c *simConn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		if err := c.failure(c.readBy); err != nil {
			return 0, err
		}
		until := c.readBy
		if len(c.in.packets) > 0 && !c.in.packets[0].lost && !c.in.packets[0].held {
			first := c.in.packets[0]
			if !time.Now().Before(first.arrives) {
				return c.take(first, b)
			}
			if until.IsZero() || first.arrives.Before(until) {
				until = first.arrives
			}
		}
		c.wait(c.in, until)
	}
}

func (c *simConn) take(first *simPacket, b []byte) (int, error) {
	if len(first.data) == 0 {
		return 0, io.EOF
	}
	n := copy(b, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.in.packets = c.in.packets[1:]
	}
	c.in.size -= n
	c.in.wake()
	return n, nil
}

// Write implements net.Conn. A large write becomes several packets, and some may be lost.
func (c *simConn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if !c.out.started && !c.out.answer {
		raft := bytes.Contains(b, []byte("fencekv-raft")) // the protocol that TLS names, see transport/handshake.go
		c.in.raft, c.out.raft = raft, raft
	}
	c.out.started = true
	if c.out.raft && !c.out.answer {
		c.out.kind = kindBeingSent()
		c.in.kind = c.out.kind
	}
	sent := 0
	for sent < len(b) {
		if err := c.failure(c.writeBy); err != nil {
			return sent, err
		}
		n := min(simWindow-c.out.size, len(b)-sent)
		if n <= 0 {
			c.wait(c.out, c.writeBy)
			continue
		}
		if !c.net.send(c.out, append([]byte(nil), b[sent:sent+n]...)) {
			c.sever()
			return sent, errReset
		}
		sent += n
	}
	return sent, nil
}

// Close implements net.Conn.
func (c *simConn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return tcp.ErrClosed
	}
	c.closed = true
	delete(c.net.conns, c)
	c.in.wake()
	c.out.wake()
	if !c.out.broken && !c.net.send(c.out, nil) {
		c.sever()
	}
	return nil
}

// sever breaks the connection. Both ends learn of it at once.
func (c *simConn) sever() {
	for _, p := range []*simPipe{c.in, c.out} {
		p.broken = true
		p.wake()
	}
}

func (c *simConn) failure(deadline time.Time) error {
	switch {
	case c.closed:
		return tcp.ErrClosed
	case c.in.broken:
		return errReset
	case !deadline.IsZero() && !time.Now().Before(deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// wait unlocks the network until the pipe changes or the deadline is over. Zero means no deadline.
func (c *simConn) wait(p *simPipe, until time.Time) {
	changed := p.changed
	c.net.mu.Unlock()
	defer c.net.mu.Lock()
	if until.IsZero() {
		<-changed
		return
	}
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}

func (p *simPipe) wake() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// send sends data. It returns false if the data was lost and the sender gets an error.
func (net *simNet) send(p *simPipe, data []byte) bool {
	delay, lost, reported := net.decideDelivery(p.simMessage)
	if reported {
		return false
	}
	packet := &simPacket{data: data, arrives: time.Now().Add(delay), lost: lost || p.mute}
	if n := len(p.packets); n > 0 {
		last := p.packets[n-1]
		packet.lost = packet.lost || last.lost
		if packet.arrives.Before(last.arrives) {
			packet.arrives = last.arrives
		}
	}
	net.holdBack(p, packet)
	p.packets = append(p.packets, packet)
	p.size += len(data)
	p.wake()
	return true
}

// inFlight returns how many bytes the busiest connection from one node to another carries.
func (net *simNet) inFlight(from, to string) int {
	net.mu.Lock()
	defer net.mu.Unlock()
	most := 0
	for conn := range net.conns {
		if conn.out.from == from && conn.out.to == to {
			most = max(most, conn.out.size)
		}
	}
	return most
}

// resume decides what happens to connections that lost data, now that the network works again. Some
// continue, because TCP repeats the data. Some are broken. Some stay silent until the kernel closes
// them, as if a firewall had forgotten them.
func (net *simNet) resume() {
	for conn := range net.conns {
		p := conn.out
		if n := len(p.packets); n == 0 || !p.packets[n-1].lost || p.mute {
			continue
		}
		switch net.rng.IntN(3) {
		case 0:
			again := time.Now().Add(time.Duration(net.rng.IntN(500)) * time.Millisecond)
			for _, packet := range p.packets {
				if packet.lost {
					packet.lost, packet.arrives = false, again
				}
			}
			p.wake()
		case 1:
			conn.sever()
		case 2:
			conn.in.mute, p.mute = true, true
			time.AfterFunc(simKeepAlive, func() {
				net.mu.Lock()
				defer net.mu.Unlock()
				conn.sever()
			})
		}
	}
}

// hangUp closes all connections of a node, as the kernel does when a process dies.
func (net *simNet) hangUp(name string) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for conn := range net.conns {
		if conn.out.from != name {
			continue
		}
		conn.closed = true
		delete(net.conns, conn)
		conn.in.wake()
		if !conn.out.broken && !net.send(conn.out, nil) {
			conn.sever()
		}
	}
}
