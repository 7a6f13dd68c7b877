//go:build linux

package harness

import (
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Direction is one half of a connection.
type Direction int

// The two directions of a connection.
const (
	Requests Direction = iota
	Answers
)

// Proxy stands between one port of a node and those who connect to it, which are
// clients or other nodes. It loses what a network can lose, each direction by
// itself: a request that never arrives, an answer that never comes although the
// change was made.
type Proxy struct {
	Client // sends requests to the node through the proxy

	target   string
	listener net.Listener

	mu     sync.Mutex
	change *sync.Cond // any of the fields below
	held   [2]bool    // by Direction: its bytes wait
	silent []*Node    // whose connections are held in both directions
	delay  time.Duration
	links  map[*link]bool
	closed bool

	disturbed int // see Disturbed
}

// link is one connection through the proxy. Fields under Proxy.mu.
type link struct {
	client, node net.Conn
	silent       *bool // whether a silent node has connected; nil until somebody needs to know
	ended        bool
}

func newProxy(t *testing.T, target string) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{
		Client: newClient(t, "http://"+listener.Addr().String()),
		target: target, listener: listener, links: map[*link]bool{},
	}
	p.change = sync.NewCond(&p.mu)
	go p.serve()
	return p
}

// Address returns the host and port at which the proxy is reached.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Hold keeps back what comes in one direction from now on: the other side waits
// until Heal or Reset.
func (p *Proxy) Hold(d Direction) { p.setHeld(d, true) }

// Silence holds back all data between another node and this port.
func (p *Proxy) Silence(from *Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent = append(p.silent, from)
	for l := range p.links {
		l.silent = nil
	}
}

// Vanish makes the host of the node disappear for all current clients. It no longer acknowledges
// their packets, as the kernel would still do for a stopped process. These connections never
// recover.
func (p *Proxy) Vanish(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		raw, err := l.client.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var failed error
		err = raw.Control(func(fd uintptr) {
			// This filter drops every packet.
			drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			failed = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
		})
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
	}
}

// Delay delays all data by d, as if the node were far away.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// Disturbed returns how often the proxy has held back or delayed data. A test can see whether a fault
// of the network had any effect.
func (p *Proxy) Disturbed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.disturbed
}

// Heal passes everything on again, also what was held.
func (p *Proxy) Heal() {
	p.mu.Lock()
	p.silent = nil
	p.mu.Unlock()
	p.setHeld(Requests, false)
	p.setHeld(Answers, false)
}

func (p *Proxy) setHeld(d Direction, held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held[d] = held
	p.change.Broadcast()
}

// Reset breaks every connection; what was held is lost.
func (p *Proxy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		p.drop(l)
	}
}

// Close ends the proxy.
func (p *Proxy) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.listener.Close()
	p.Reset()
	p.CloseIdle()
}

// drop resets a link. Callers hold p.mu.
func (p *Proxy) drop(l *link) {
	l.ended = true
	delete(p.links, l)
	reset(l.client)
	l.node.Close()
	p.change.Broadcast()
}

// reset closes a connection in a way that gives the other side an error.
func reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		tcp.SetLinger(0)
	}
	c.Close()
}

func (p *Proxy) serve() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		go p.connect(client)
	}
}

func (p *Proxy) connect(client net.Conn) {
	node, err := net.Dial("tcp", p.target)
	if err != nil {
		reset(client)
		return
	}
	l := &link{client: client, node: node}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links[l] = true
	if p.closed {
		p.drop(l)
		return
	}
	go p.carry(l, Requests, client, node)
	go p.carry(l, Answers, node, client)
}

// carry moves one direction of a link until either side ends. Neither HTTP nor the
// protocol between nodes closes half of a connection, so the end of one direction
// is the end of both.
func (p *Proxy) carry(l *link, d Direction, from, to net.Conn) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		// The end of a connection is a packet too, and is held like any other.
		if !p.admit(l, d) {
			break
		}
		if _, failed := to.Write(buffer[:n]); failed != nil || err != nil {
			break
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drop(l)
}

// admit waits while the bytes of one direction are held or delayed. It reports whether the
// connection is still there.
func (p *Proxy) admit(l *link, d Direction) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delay := p.delay; delay > 0 {
		p.disturbed++
		p.mu.Unlock()
		<-time.After(delay)
		p.mu.Lock()
	}
	for (p.held[d] || p.silences(l)) && !l.ended {
		p.disturbed++
		p.change.Wait()
	}
	return !l.ended
}

func (p *Proxy) silences(l *link) bool {
	if len(p.silent) == 0 {
		return false
	}
	if l.silent == nil {
		silent := slices.ContainsFunc(p.silent, func(n *Node) bool { return n.dialed(l.client) })
		l.silent = &silent
	}
	return *l.silent
}
