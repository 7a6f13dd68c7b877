package proxy

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// Direction is one half of a connection.
type Direction int

// The two directions of a connection.
const (
	Requests Direction = iota
	Answers
)

// TCP stands between one port of a node and those who connect to it, which are
// clients or other nodes. It loses what a network can lose, each direction by
// itself: a request that never arrives, an answer that never comes although the
// change was made.
type TCP struct {
	listener net.Listener

	mu     sync.Mutex
	change *sync.Cond // any of the fields below
	target string
	held   [2]bool               // by Direction: its bytes wait
	silent []func(net.Conn) bool // choose connections that are held in both directions
	delay  time.Duration
	links  map[*link]bool
	closed bool

	accepted  int // see Accepted
	disturbed int // see Disturbed
}

// link is one connection through the proxy. Fields under TCP.mu.
type link struct {
	client, node net.Conn
	silent       *bool // whether a silent node has connected; nil until somebody needs to know
	ended        bool
}

// NewTCP starts a proxy in front of a host and port. It ends with the test.
func NewTCP(t testing.TB, target string) *TCP {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &TCP{target: target, listener: listener, links: map[*link]bool{}}
	p.change = sync.NewCond(&p.mu)
	go p.serve()
	t.Cleanup(p.Close)
	return p
}

// Address returns the host and port at which the proxy is reached.
func (p *TCP) Address() string { return p.listener.Addr().String() }

// Hold keeps back what comes in one direction from now on: the other side waits
// until Heal or Reset.
func (p *TCP) Hold(d Direction) { p.setHeld(d, true) }

// Silence holds back all data of the connections for which from reports true.
func (p *TCP) Silence(from func(net.Conn) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent = append(p.silent, from)
	for l := range p.links {
		l.silent = nil
	}
}

// Delay delays all data by d, as if the node were far away.
func (p *TCP) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// Disturbed returns how often the proxy has held back or delayed data. A test can see whether a fault
// of the network had any effect.
func (p *TCP) Disturbed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.disturbed
}

// Heal passes everything on again, also what was held.
func (p *TCP) Heal() {
	p.mu.Lock()
	p.silent = nil
	p.mu.Unlock()
	p.setHeld(Requests, false)
	p.setHeld(Answers, false)
}

func (p *TCP) setHeld(d Direction, held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held[d] = held
	p.change.Broadcast()
}

// Reset breaks every connection; what was held is lost.
func (p *TCP) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		p.drop(l)
	}
}

// LeadTo breaks every connection. New ones reach target.
func (p *TCP) LeadTo(target string) {
	p.mu.Lock()
	p.target = target
	p.mu.Unlock()
	p.Reset()
}

// Accepted returns how many connections clients have opened.
func (p *TCP) Accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// Close ends the proxy.
func (p *TCP) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.listener.Close()
	p.Reset()
}

// drop resets a link. Callers hold p.mu.
func (p *TCP) drop(l *link) {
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

func (p *TCP) serve() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		go p.connect(client)
	}
}

func (p *TCP) connect(client net.Conn) {
	p.mu.Lock()
	p.accepted++
	target := p.target
	p.mu.Unlock()
	node, err := net.Dial("tcp", target)
	if err != nil {
		reset(client)
		return
	}
	l := &link{client: client, node: node}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links[l] = true
	if p.closed || p.target != target {
		p.drop(l)
		return
	}
	go p.carry(l, Requests, client, node)
	go p.carry(l, Answers, node, client)
}

// carry moves one direction of a link until either side ends. Neither HTTP nor the
// protocol between nodes closes half of a connection, so the end of one direction
// is the end of both.
func (p *TCP) carry(l *link, d Direction, from, to net.Conn) {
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
func (p *TCP) admit(l *link, d Direction) bool {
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

func (p *TCP) silences(l *link) bool {
	if len(p.silent) == 0 {
		return false
	}
	if l.silent == nil {
		silent := slices.ContainsFunc(p.silent, func(from func(net.Conn) bool) bool { return from(l.client) })
		l.silent = &silent
	}
	return *l.silent
}
