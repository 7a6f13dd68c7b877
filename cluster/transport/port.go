// Package transport connects the nodes of a cluster. Each node has one Port, which serves Raft's
// streams, the calls between nodes, and the HTTP requests that a node forwards for its clients.
//
// Listen opens a Port, and Port.Serve accepts the members of the node's own cluster. Peers makes calls
// to the other nodes. Their errors say whether the call may have reached the other node.
package transport

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/lookup"
	"github.com/fencekv/fencekv/internal/sys/socket"
)

// Config says where a Port listens.
type Config struct {
	Bind      string // host:port to listen on; port 0 takes a free one
	Advertise string // host:port others dial; default: that of Bind

	Self raft.ServerID      // the node that answers here
	Key  ed25519.PrivateKey // proves that it is Self

	// Issued returns the certificate that an authority has issued for Key, and the CAs that those of other
	// nodes must come from. New connections use what it returns then. Default: none.
	Issued func() *certs.Content

	// A simulated network instead of TCP. Set both or none.
	Listener net.Listener // replaces Bind
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	// Lookup resolves names on that network. Without it, Dial gets them.
	Lookup func(ctx context.Context, host string) ([]string, error)

	Logger hclog.Logger // default: none
}

// Node is the node behind a port. It decides who may speak to it.
type Node interface {
	// ClusterID returns the ID of the node's cluster. While it is empty, nobody is let in.
	ClusterID() string
	// Expects reports whether this server may speak to the node.
	Expects(id raft.ServerID) bool
	// Expelled reports whether a server that is not expected is certainly no member any more.
	Expelled(id raft.ServerID) bool
	// AddressOf returns where a member is, or "" if the node does not know.
	AddressOf(id raft.ServerID) raft.ServerAddress
	// StartPeer begins to serve a call of another node without blocking, and may keep the payload. It
	// returns false, and does not answer, if the call needs a goroutine.
	StartPeer(method byte, payload []byte, answer Answer) bool
	// ServePeer answers such a call. It may keep the payload.
	ServePeer(ctx context.Context, from raft.ServerID, method byte, payload []byte) ([]byte, error)
}

// Port is the TCP port on which other nodes reach this one. The handshake of a connection says what
// it is for.
type Port struct {
	cfg      Config
	names    *lookup.Resolver
	tls      *tls.Config
	listener net.Listener
	address  net.Addr
	node     Node          // set by Serve
	streams  chan net.Conn // for Raft
	hungUp   chan raft.ServerID
	http     httpListener
	arriving handshakes
	held     sync.Map // bytes of the calls that are served for a node, *atomic.Int64 by raft.ServerID

	onPulse    func(from raft.ServerID) // see OnPulse
	onPipeline atomic.Pointer[func(net.Conn)]

	mu     sync.Mutex
	conns  map[net.Conn]struct{} // dialed streams, and accepted connections that neither Raft nor HTTP has taken over
	closed chan struct{}
	once   sync.Once
	tasks  sync.WaitGroup
}

// Listen opens the port. Other nodes can connect, but nobody answers them before Serve.
func Listen(cfg Config) (*Port, error) {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Dial == nil {
		cfg.Dial, cfg.Lookup = new(net.Dialer).DialContext, net.DefaultResolver.LookupHost
	}
	if cfg.Issued == nil {
		cfg.Issued = func() *certs.Content { return nil }
	}
	secure, err := tlsConfig(&cfg)
	if err != nil {
		return nil, err
	}
	listener := cfg.Listener
	if listener == nil {
		listener, err = net.Listen("tcp", cfg.Bind)
	}
	if err != nil {
		return nil, fmt.Errorf("listen for nodes: %w", err)
	}
	p := &Port{
		cfg: cfg, names: lookup.New(cfg.Lookup), tls: secure, listener: listener, address: listener.Addr(),
		streams: make(chan net.Conn), arriving: handshakes{members: make(map[netip.Addr]bool)},
		conns: make(map[net.Conn]struct{}), closed: make(chan struct{}), hungUp: make(chan raft.ServerID, maxHangUps),
		onPulse: func(raft.ServerID) {},
	}
	p.http.port, p.http.conns, p.http.closed = p, make(chan net.Conn), make(chan struct{})
	if p.address, err = advertised(cfg, p.address); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return p, nil
}

// Serve answers other nodes from now on. Call it once, before anything dials through the port.
func (p *Port) Serve(node Node) {
	p.node = node
	p.tasks.Add(1)
	go p.accept()
}

// hostPort is an address as the operator gave it. A host name is looked up again for each
// connection.
type hostPort string

// Network implements net.Addr.
func (hostPort) Network() string { return "tcp" }

// String implements net.Addr.
func (a hostPort) String() string { return string(a) }

// advertised returns the address that other nodes dial.
func advertised(cfg Config, bound net.Addr) (net.Addr, error) {
	if cfg.Advertise != "" {
		if _, _, err := net.SplitHostPort(cfg.Advertise); err != nil {
			return nil, fmt.Errorf("advertised address: %w", err)
		}
		return hostPort(cfg.Advertise), nil
	}
	host, _, err := net.SplitHostPort(cfg.Bind)
	if err != nil || host == "" {
		return bound, nil
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return nil, fmt.Errorf("bound address: %w", err)
	}
	return hostPort(net.JoinHostPort(host, port)), nil
}

// Addr returns the address others dial.
func (p *Port) Addr() net.Addr { return p.address }

// Close closes the port and all connections except those that Raft and HTTP have accepted. It waits for the calls
// under way.
func (p *Port) Close() error {
	err := p.closeNow()
	p.tasks.Wait()
	return err
}

// closeNow is Close without waiting.
func (p *Port) closeNow() (err error) {
	p.once.Do(func() {
		close(p.closed)
		err = p.listener.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		for conn := range p.conns {
			_ = conn.Close()
		}
	})
	return err
}

func (p *Port) accept() {
	defer p.tasks.Done()
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			select {
			case <-p.closed:
				return
			case <-time.After(50 * time.Millisecond): // for example because the process is out of file descriptors
				continue
			}
		}
		if !p.track(conn) {
			_ = conn.Close()
			return
		}
		p.arriving.begin(conn)
		p.tasks.Add(1)
		go func() {
			defer p.tasks.Done()
			p.handle(conn)
		}()
	}
}

// track notes a connection, so that closing the port closes it.
func (p *Port) track(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.closed:
		return false
	default:
	}
	p.conns[conn] = struct{}{}
	return true
}

func (p *Port) untrack(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, conn)
}

// handle does the handshake and then serves the connection, or passes it on to Raft or HTTP.
func (p *Port) handle(conn net.Conn) {
	member, err := p.acceptHandshake(conn)
	if !p.arriving.end(conn) {
		err = errors.New("it was the oldest of too many that had not said who they are")
	}
	defer p.untrack(conn)
	if err != nil {
		_ = conn.Close()
		p.cfg.Logger.Debug("connection refused", "remote", conn.RemoteAddr(), "reason", err)
		return
	}
	switch member.agreed() {
	case protocolCalls:
		held, _ := p.held.LoadOrStore(member.id, new(atomic.Int64))
		servePeer(member, member.id, p.node, held.(*atomic.Int64))
		_ = conn.Close()
	case protocolPipeline:
		if serve := p.onPipeline.Load(); serve != nil {
			(*serve)(member)
		}
		_ = conn.Close()
	case protocolHTTP:
		p.deliver(member, p.http.conns, p.http.closed)
	default:
		p.deliver(member, p.streams, p.closed)
	}
}

// deliver waits until somebody takes the connection, or nobody will any more.
func (p *Port) deliver(conn net.Conn, to chan<- net.Conn, ended <-chan struct{}) {
	select {
	case to <- conn:
		return
	case <-ended:
	case <-p.closed:
	}
	_ = conn.Close()
}

// acceptHandshake does the acceptor's part of the handshake. The first byte and the rest have time
// limits. The error says why the dialer may not speak to this node.
func (p *Port) acceptHandshake(conn net.Conn) (*memberConn, error) {
	begun, err := readFirstByte(socket.Direct(conn))
	if err != nil {
		return nil, err
	}
	p.arriving.speak(conn)
	if err := conn.SetDeadline(time.Now().Add(handshakeLimit)); err != nil {
		return nil, err
	}
	secure := tls.Server(begun, p.tls)
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	id, err := Identify(secure.ConnectionState().PeerCertificates, nil) // the handshake has checked the CA
	if err != nil {
		return nil, err
	}
	cluster, err := readClusterID(secure)
	if err != nil {
		return nil, err
	}
	verdict, reason := p.checkDialer(id, cluster)
	if _, err := secure.Write([]byte{verdict}); err != nil {
		return nil, err
	}
	if reason != nil {
		return nil, fmt.Errorf("%s: %w", id, reason)
	}
	p.arriving.noteMember(conn)
	return &memberConn{newQuickConn(secure), id, p.node}, conn.SetDeadline(time.Time{})
}

// checkDialer decides whether a node may speak to this one. The reason is nil if it may.
func (p *Port) checkDialer(id raft.ServerID, cluster string) (verdict byte, reason error) {
	switch own := p.node.ClusterID(); {
	case own == "":
		return verdictRefused, errors.New("this node has no cluster yet")
	case cluster != own:
		return verdictRefused, errors.New("node of another cluster")
	case p.node.Expects(id):
		return verdictWelcome, nil
	case p.node.Expelled(id):
		return verdictRemoved, errors.New("not a member any more")
	}
	return verdictRefused, errors.New("not a member")
}

// dial opens a connection to the server want at address within limit, for the given protocol.
func (p *Port) dial(ctx context.Context, protocol, address string, want raft.ServerID, limit time.Duration) (net.Conn, error) {
	select {
	case <-p.closed:
		return nil, net.ErrClosed
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	go func() { // Raft's shutdown waits for its dials
		select {
		case <-p.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	conn, err := p.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	p.arriving.noteMember(conn) // even if it does not answer now, because it may ask for a vote later
	giveUp := context.AfterFunc(ctx, func() { _ = conn.Close() })
	secure, err := p.dialHandshake(conn, protocol, want)
	if !giveUp() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return newQuickConn(secure), nil
}

// dialHandshake does the dialer's part of the handshake.
func (p *Port) dialHandshake(conn net.Conn, protocol string, want raft.ServerID) (*tls.Conn, error) {
	cfg := p.tls.Clone()
	cfg.NextProtos = []string{protocol}
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		id, err := Identify(s.PeerCertificates, p.cfg.Issued())
		if err == nil && id != want {
			err = errWrongNode
		}
		return err
	}
	secure := tls.Client(socket.Direct(conn), cfg)
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	if err := writeClusterID(secure, p.node.ClusterID()); err != nil {
		return nil, err
	}
	return secure, readVerdict(secure)
}
