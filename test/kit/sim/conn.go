package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	tcp "net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// Connections of the simulated network. They behave as TCP does when packets are lost:
// bytes arrive in order or not at all, and neither end learns of the loss.

// Window is how many bytes may be on their way before a writer has to wait.
const Window = 256 << 10

// keepAlive is how long a connection can be silent before the kernel closes it. In reality this
// takes minutes.
const keepAlive = 20 * time.Second

// ErrRefused is the error of a dial to a port on which nothing listens.
var ErrRefused error = syscall.ECONNREFUSED

var errReset = errors.New("connection reset")

// port accepts the connections to one node.
type port struct {
	address  *tcp.TCPAddr
	arrivals chan tcp.Conn
	closed   chan struct{}
	closing  sync.Once
}

type portID struct {
	machine string
	number  int
}

// Listen opens a port of a machine. It replaces an earlier one with that number.
func (net *Network) Listen(name string, number int) tcp.Listener {
	p := &port{address: net.Address(name, number), arrivals: make(chan tcp.Conn), closed: make(chan struct{})}
	net.mu.Lock()
	defer net.mu.Unlock()
	net.ports[portID{name, number}] = p
	return p
}

// Accept implements net.Listener.
func (p *port) Accept() (tcp.Conn, error) {
	select {
	case conn := <-p.arrivals:
		return conn, nil
	case <-p.closed:
		return nil, tcp.ErrClosed
	}
}

// Addr implements net.Listener.
func (p *port) Addr() tcp.Addr { return p.address }

// Close implements net.Listener.
func (p *port) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return nil
}

// conn is one end of a connection. The network's mutex guards it.
type conn struct {
	net             *Network
	in, out         *pipe
	local, remote   *tcp.TCPAddr
	closed          bool
	readBy, writeBy time.Time
}

// pipe is one direction of a connection.
type pipe struct {
	Message           // describes what it carries; the kind is that of the newest call
	packets []*packet // not read yet
	size    int       // their bytes
	started bool      // the greeting, which says the kind, was written
	mute    bool      // nothing arrives any more
	broken  bool      // both ends get an error
	free    time.Time // when a thin line has carried the last packet
	changed chan struct{}
}

type packet struct {
	data    []byte // nothing means the end of the stream
	arrives time.Time
	lost    bool
	held    bool // by a hold
}

// Dial connects a node to an address as net.Dialer does.
// It gives up when the calling node crashes.
func (net *Network) Dial(life context.Context, from string) func(context.Context, string, string) (tcp.Conn, error) {
	return func(ctx context.Context, _, address string) (tcp.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(life, cancel)()
		target, _ := netip.ParseAddrPort(address)
		to, number := net.nameAt(target.Addr()), int(target.Port())
		if to == "" {
			return nil, ErrRefused
		}
		delays, _ := ctx.Value(delaysKey{}).(Delays)
		if err := net.Deliver(ctx, Message{From: from, To: to, delays: delays}); err != nil {
			return nil, err
		}
		net.mu.Lock()
		port, refusing := net.ports[portID{to, number}], net.refusing[[2]string{from, to}]
		dropped := net.links[[2]string{from, to}].NoDial
		net.mu.Unlock()
		if dropped {
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}
		if err := net.Deliver(ctx, Message{From: to, To: from, Answer: true, delays: delays}); err != nil {
			return nil, err
		}
		if port == nil || refusing {
			return nil, ErrRefused
		}
		here, there := net.connect(from, to, number, delays)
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
			return nil, ErrRefused
		}
	}
}

func (net *Network) connect(from, to string, number int, delays Delays) (here, there *conn) {
	net.mu.Lock()
	defer net.mu.Unlock()
	forth := &pipe{Message: Message{From: from, To: to, delays: delays}, changed: make(chan struct{})}
	back := &pipe{Message: Message{From: to, To: from, Answer: true, delays: delays}, changed: make(chan struct{})}
	net.dials++
	here = &conn{net: net, in: back, out: forth, local: net.Address(from, 10_000+net.dials), remote: net.Address(to, number)}
	there = &conn{net: net, in: forth, out: back, local: here.remote, remote: here.local}
	net.conns[here], net.conns[there] = true, true
	return here, there
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() tcp.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() tcp.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, t, c.in) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeBy, t, c.out) }

func (c *conn) setDeadline(which *time.Time, t time.Time, p *pipe) error {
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
func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		if err := c.failure(c.readBy); err != nil {
			return 0, err
		}
		until := c.readBy
		if len(c.in.packets) > 0 && !c.in.packets[0].lost && !c.in.packets[0].held {
			first := c.in.packets[0]
			first.arrives = later(first.arrives, c.net.resumes)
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

func (c *conn) take(first *packet, b []byte) (int, error) {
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
func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if !c.out.started && !c.out.Answer {
		raft := bytes.Contains(b, []byte("fencekv-raft")) // the protocol that TLS names, see transport/handshake.go
		c.in.Raft, c.out.Raft = raft, raft
	}
	c.out.started = true
	if c.out.Raft && !c.out.Answer {
		c.out.Kind = kindBeingSent()
		c.in.Kind = c.out.Kind
	}
	sent := 0
	for sent < len(b) {
		if err := c.failure(c.writeBy); err != nil {
			return sent, err
		}
		n := min(Window-c.out.size, len(b)-sent)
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
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return tcp.ErrClosed
	}
	c.hangUp()
	return nil
}

// hangUp closes this end. If the news is lost, the other end's keep-alive finds out.
func (c *conn) hangUp() {
	c.closed = true
	delete(c.net.conns, c)
	c.in.wake()
	c.out.wake()
	switch {
	case c.out.broken:
	case !c.net.send(c.out, nil):
		c.sever()
	case c.out.packets[len(c.out.packets)-1].lost:
		c.severAfterKeepAlive()
	}
}

func (c *conn) severAfterKeepAlive() {
	time.AfterFunc(keepAlive, func() {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		c.sever()
	})
}

// sever breaks the connection. Both ends learn of it at once.
func (c *conn) sever() {
	for _, p := range []*pipe{c.in, c.out} {
		p.broken = true
		p.wake()
	}
}

func (c *conn) failure(deadline time.Time) error {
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
func (c *conn) wait(p *pipe, until time.Time) {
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

func (p *pipe) wake() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// send sends data. It returns false if the data was lost and the sender gets an error.
func (net *Network) send(p *pipe, data []byte) bool {
	delay, lost, reported := net.decideDelivery(p.Message)
	if reported {
		return false
	}
	p.free = later(p.free, time.Now())
	if rate := net.links[[2]string{p.From, p.To}].Rate; rate > 0 {
		p.free = p.free.Add(time.Duration(len(data)) * time.Second / time.Duration(rate))
	}
	sent := &packet{data: data, arrives: p.free.Add(delay), lost: lost || p.mute}
	if n := len(p.packets); n > 0 {
		last := p.packets[n-1]
		sent.lost = sent.lost || last.lost
		sent.arrives = later(sent.arrives, last.arrives)
	}
	net.holdBack(p, sent)
	p.packets = append(p.packets, sent)
	p.size += len(data)
	p.wake()
	return true
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// InFlight returns how many bytes the busiest connection from one node to another carries.
func (net *Network) InFlight(from, to string) int {
	net.mu.Lock()
	defer net.mu.Unlock()
	most := 0
	for conn := range net.conns {
		if conn.out.From == from && conn.out.To == to {
			most = max(most, conn.out.size)
		}
	}
	return most
}

// resume decides what happens to connections that lost data, now that the network works again. Some
// continue, because TCP repeats the data. Some are broken. Some stay silent until the kernel closes
// them, as if a firewall had forgotten them.
func (net *Network) resume() {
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
			conn.severAfterKeepAlive()
		}
	}
}

// HangUp closes all connections of a node, as the kernel does when a process dies.
func (net *Network) HangUp(name string) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for conn := range net.conns {
		if conn.out.From == name {
			conn.hangUp()
		}
	}
}
