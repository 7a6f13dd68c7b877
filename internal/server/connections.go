package server

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/internal/platform"
	"github.com/fencekv/fencekv/internal/socket"
)

const (
	// maxSurplus limits the connections above the limits that stay open to get a refusal. One address
	// may have a quarter of them. Others are closed at once.
	maxSurplus = 128
	// surplusTime is how long such a connection stays open. A refusal may be delayed for two seconds.
	surplusTime = 3 * time.Second
)

// boundedListener refuses new connections while too many are open. A process without free file
// descriptors can't write its log, so idle clients could end one leader after the other.
//
// It doesn't limit how fast they come. Many clients and proxies open one for each request.
type boundedListener struct {
	net.Listener
	most, mostFrom int            // of all addresses, and of one; 0 for no limit
	proxies        []netip.Prefix // speak for many clients, so mostFrom does not apply to them

	mu  sync.Mutex // guards the fields below, and the counts of each client
	all openConns
	of  map[netip.Prefix]*client
}

type openConns struct{ served, surplus int }

func (o *openConns) add(surplus bool, change int) {
	if surplus {
		o.surplus += change
	} else {
		o.served += change
	}
}

// client is an address with open connections. For IPv6, it is a /64 network.
type client struct {
	openConns
	network    netip.Prefix
	handshakes permits
}

// newBoundedListener leaves a quarter of the file descriptors to the node and to surplus connections,
// whatever most is.
func newBoundedListener(l net.Listener, most, mostFrom int, proxies []netip.Prefix) *boundedListener {
	if files, ok := platform.MaxOpenFiles(); ok && most > 0 {
		most = int(min(uint64(most), files/4*3))
	}
	return &boundedListener{Listener: l, most: most, mostFrom: mostFrom, proxies: proxies, of: make(map[netip.Prefix]*client)}
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
		from, surplus := l.enter(remote.Addr().Unmap().WithZone(""))
		if from == nil {
			_ = conn.Close()
			continue
		}
		counted := &countedConn{Conn: socket.Direct(conn), from: from, surplus: surplus, leave: sync.OnceFunc(func() { l.leave(from, surplus) })}
		if surplus {
			time.AfterFunc(surplusTime, func() { _ = counted.Close() })
		}
		return counted, nil
	}
}

// enter counts a connection until leave. It returns nil if there is not even room to refuse it.
func (l *boundedListener) enter(address netip.Addr) (c *client, surplus bool) {
	network := httpapi.NetworkOf(address)
	isProxy := slices.ContainsFunc(l.proxies, func(p netip.Prefix) bool { return p.Contains(address) })
	if isProxy {
		network = netip.PrefixFrom(address, address.BitLen()) // so that it uses up nothing of its neighbours
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if c = l.of[network]; c == nil {
		c = &client{network: network, handshakes: newPermits()}
	}
	surplus = l.most > 0 && l.all.served >= l.most || l.mostFrom > 0 && c.served >= l.mostFrom && !isProxy
	if surplus && (l.all.surplus >= maxSurplus || c.surplus >= maxSurplus/4 && !isProxy) {
		return nil, true
	}
	l.all.add(surplus, 1)
	c.add(surplus, 1)
	l.of[network] = c
	return c, surplus
}

func (l *boundedListener) leave(c *client, surplus bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.add(surplus, -1)
	if c.add(surplus, -1); c.openConns == (openConns{}) {
		delete(l.of, c.network)
	}
}

// countedConn tells the listener when it closes.
type countedConn struct {
	net.Conn
	from    *client
	surplus bool
	leave   func()
	permit  permit
}

// Write implements net.Conn.
func (c *countedConn) Write(b []byte) (int, error) {
	c.permit.end()
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.leave()
	c.permit.end()
	return c.Conn.Close()
}

// IsSurplus tells package httpapi to refuse the requests on c.
func (c *countedConn) IsSurplus() bool { return c.surplus }
