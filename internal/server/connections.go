package server

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/internal/socket"
)

// boundedListener closes new connections at once while too many are open. A process without
// free file descriptors can't write its log, so idle clients could end one leader after the other.
//
// When a connection has sent its first bytes, it waits for its turn among those from the same address. A
// client that opens thousands at once would otherwise leave Raft no time, even more so with TLS. Idle
// connections take no turn, so they keep nobody waiting.
type boundedListener struct {
	net.Listener
	most, mostFrom int // of all addresses, and of one; 0 for no limit

	mu   sync.Mutex
	open int
	from map[netip.Prefix]*client
}

// client is an address with open connections. For IPv6, it is a /64 network.
type client struct {
	open int

	mu      sync.Mutex   // guards the fields below
	busy    bool         // a new connection has its turn
	waiting []chan error // those that wait for theirs, the newest last
}

const (
	// turnLength is the least time between the turns of two connections from one address.
	turnLength = time.Millisecond

	// maxWaiting limits the connections from one address that wait. If there are more, the oldest is closed.
	// The server gives a connection 5 s for its first request, so more could not have their turn in time.
	maxWaiting = 4000

	// turnTimeout ends a little before the 5 s. With a turn after that, the server would answer 400 to a
	// request that it has read only in part.
	turnTimeout = 4500 * time.Millisecond
)

var errNoTurn = errors.New("too many new connections from this address")

// newBoundedListener leaves a quarter of the file descriptors to the node, whatever most is.
func newBoundedListener(l net.Listener, most, mostFrom int) *boundedListener {
	var files syscall.Rlimit
	if most > 0 && syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		most = int(min(uint64(most), files.Cur/4*3))
	}
	return &boundedListener{Listener: l, most: most, mostFrom: mostFrom, from: make(map[netip.Prefix]*client)}
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
		from := httpapi.NetworkOf(remote.Addr().Unmap())
		if c := l.enter(from); c != nil {
			return &countedConn{Conn: socket.Direct(conn), begin: sync.OnceValue(c.awaitTurn), leave: sync.OnceFunc(func() { l.leave(from) })}, nil
		}
		_ = conn.Close()
	}
}

// enter counts a connection until leave. It returns nil if there are too many.
func (l *boundedListener) enter(from netip.Prefix) *client {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.from[from]
	if c == nil {
		c = new(client)
	}
	if l.most > 0 && l.open >= l.most || l.mostFrom > 0 && c.open >= l.mostFrom {
		return nil
	}
	l.open++
	c.open++
	l.from[from] = c
	return c
}

func (l *boundedListener) leave(from netip.Prefix) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
	c := l.from[from]
	if c.open--; c.open == 0 {
		delete(l.from, from)
	}
}

// awaitTurn returns when a new connection has its turn. The newest is next. While somebody floods the
// node, FIFO order would make all others wait until they give up.
func (c *client) awaitTurn() error {
	c.mu.Lock()
	if !c.busy {
		c.busy = true
		time.AfterFunc(turnLength, c.next)
		c.mu.Unlock()
		return nil
	}
	turn := make(chan error, 1)
	if c.waiting = append(c.waiting, turn); len(c.waiting) > maxWaiting {
		c.waiting[0] <- errNoTurn
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
	c.mu.Unlock()
	timeout := time.NewTimer(turnTimeout)
	defer timeout.Stop()
	select {
	case err := <-turn:
		return err
	case <-timeout.C: // the turn is still in waiting, and passes unused
		return errNoTurn
	}
}

func (c *client) next() {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest := len(c.waiting) - 1
	if c.busy = newest >= 0; c.busy {
		c.waiting[newest] <- nil
		c.waiting = c.waiting[:newest]
		time.AfterFunc(turnLength, c.next)
	}
}

// countedConn tells the listener when it closes.
type countedConn struct {
	net.Conn
	begin func() error // waits for the turn of the connection, once
	leave func()
}

// Read implements net.Conn.
func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		return n, err
	}
	if err := c.begin(); err != nil {
		return 0, errors.Join(err, c.Close()) // or the server would answer that the request is malformed
	}
	return n, nil
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.leave()
	return c.Conn.Close()
}
