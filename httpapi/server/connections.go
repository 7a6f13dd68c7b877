package server

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/internal/sys/coalesce"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/sys/socket"
)

const (
	// maxSurplus limits the connections above the limits that stay open for a probe or a refusal. One
	// address may have a quarter of them. A new one displaces the oldest, so idle ones keep no probe out.
	maxSurplus = 128
	// surplusTime is how long such a connection stays open. A refusal may be delayed for two seconds.
	surplusTime = 3 * time.Second
)

// boundedListener refuses new connections while too many are open. A process without free file
// descriptors can't write its log, so idle clients could end one leader after the other.
//
// It doesn't limit how fast they come. Many clients and proxies open one for each request. Only their TLS
// handshakes and their input wait while the node is busy.
type boundedListener struct {
	net.Listener
	most, mostFrom int            // of all addresses, and of one; 0 for no limit
	proxies        []netip.Prefix // speak for many clients, so mostFrom does not apply to them
	handshakes     *handshakes
	intake         *intake

	onSurplus func(limit string) // says which limit a connection exceeds; replace it before Accept
	exceeded  atomic.Uint64      // connections that were surplus

	mu       sync.Mutex // guards the fields below, and the counts of each client
	all      openConns
	of       map[netip.Prefix]*client
	surplus  []*countedConn // the oldest first
	standbys connSet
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
	network  netip.Prefix
	isProxy  bool
	standbys connSet
}

// newBoundedListener leaves a quarter of the file descriptors to the node and to surplus connections,
// whatever most is.
func newBoundedListener(l net.Listener, most, mostFrom int, proxies []netip.Prefix) *boundedListener {
	if files, ok := platform.MaxOpenFiles(); ok && most > 0 {
		most = int(min(uint64(most), files/4*3))
	}
	bounded := &boundedListener{
		Listener: l, most: most, mostFrom: mostFrom, proxies: proxies, handshakes: newHandshakes(), intake: newIntake(),
		onSurplus: func(string) {}, of: make(map[netip.Prefix]*client),
	}
	bounded.handshakes.yield, bounded.handshakes.behind = bounded.intake.giveWay, bounded.intake.behind
	return bounded
}

// metrics returns the numbers of the listener for Prometheus.
func (l *boundedListener) metrics() []prometheus.Collector {
	limit := math.Inf(1)
	if l.most > 0 {
		limit = float64(l.most)
	}
	return append(l.handshakes.metrics(), l.intake.metric(),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fencekv_connections", Help: "Open connections of clients, without standbys and those above a limit.",
		}, func() float64 {
			l.mu.Lock()
			defer l.mu.Unlock()
			return float64(l.all.served - len(l.standbys))
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fencekv_connections_limit", Help: "Most connections that can be open, by --max-connections and ulimit -n.",
		}, func() float64 { return limit }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "fencekv_connections_refused_total", Help: "Connections above a limit. They only serve probes and metrics.",
		}, func() float64 { return float64(l.exceeded.Load()) }),
	)
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	counted := &countedConn{Conn: coalesce.Conn{Conn: socket.Direct(conn)}, socket: conn, listener: l}
	counted.leave = sync.OnceFunc(func() { l.leave(counted) })
	limit, displaced := l.enter(counted, remote.Addr().Unmap().WithZone(""))
	if displaced != nil {
		_ = displaced.Close()
	}
	if counted.surplus {
		l.exceeded.Add(1)
		l.onSurplus(limit)
		time.AfterFunc(surplusTime, func() { _ = counted.Close() })
	}
	return counted, nil
}

// enter counts a connection until leave. If it is surplus, enter says which limit it exceeds. It may
// return another one that has to be closed for it.
func (l *boundedListener) enter(conn *countedConn, address netip.Addr) (limit string, displaced *countedConn) {
	network := httpapi.NetworkOf(address)
	isProxy := slices.ContainsFunc(l.proxies, func(p netip.Prefix) bool { return p.Contains(address) })
	if isProxy {
		network = netip.PrefixFrom(address, address.BitLen()) // so that it uses up nothing of its neighbours
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.of[network]
	if c == nil {
		c = &client{network: network, isProxy: isProxy}
		l.of[network] = c
	}
	switch {
	case l.mostFrom > 0 && c.served >= l.mostFrom && !isProxy:
		limit = fmt.Sprintf("%s has %d, the limit of --max-per-address", network, l.mostFrom)
		displaced = c.standbys.any()
	case l.most > 0 && l.all.served >= l.most:
		limit = fmt.Sprintf("the node has %d, the limit of --max-connections or ulimit -n", l.most)
		displaced = l.standbys.any()
	}
	if displaced != nil {
		l.endStandby(displaced)
		limit = ""
	}
	conn.from, conn.surplus = c, limit != ""
	if conn.surplus {
		if c.surplus >= maxSurplus/4 && !isProxy {
			displaced = l.surplus[slices.IndexFunc(l.surplus, func(old *countedConn) bool { return old.from == c })]
		} else if len(l.surplus) >= maxSurplus {
			displaced = l.surplus[0]
		}
		l.surplus = append(l.surplus, conn)
	}
	l.all.add(conn.surplus, 1)
	c.add(conn.surplus, 1)
	return limit, displaced
}

func (l *boundedListener) leave(conn *countedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if conn.surplus {
		l.surplus = slices.DeleteFunc(l.surplus, func(other *countedConn) bool { return other == conn })
	}
	conn.hasLeft = true
	l.endStandby(conn)
	l.all.add(conn.surplus, -1)
	if conn.from.add(conn.surplus, -1); conn.from.openConns == (openConns{}) {
		delete(l.of, conn.from.network)
	}
}

func (l *boundedListener) originOf(conn *countedConn) origin {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := conn.from
	return origin{network: c.network, isProxy: c.isProxy, isAlone: c.served+c.surplus == 1}
}

// countedConn tells the listener when it closes, and when it has computed its TLS handshake.
type countedConn struct {
	coalesce.Conn
	socket   net.Conn // without the wrappers
	listener *boundedListener
	from     *client
	surplus  bool
	hasLeft  bool // guarded by listener.mu
	leave    func()
	turn     atomic.Pointer[turn] // nil unless it has begun and not ended
	activity activity
}

// Read implements net.Conn.
func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.isPolled() && n > 0 {
		lane := c.activity.laneOfRead()
		covered := c.activity.coveredLap(lane)
		if now := c.listener.intake.admit(lane, covered); now == nil || now != covered {
			c.activity.admitted(lane, now)
		}
		c.activity.note(n)
	}
	return n, err
}

// AwaitCallTurn is for package httpapi, which calls it before a call of a link on c.
func (c *countedConn) AwaitCallTurn() {
	if c.isPolled() && c.activity.calls.Add(1) > lightCalls {
		c.activity.admitted(heavyLane, c.listener.intake.admit(heavyLane, nil))
		c.activity.note(0)
	}
}

// AwaitWatchTurn is for package httpapi, which calls it before it sends new events to a watcher on c.
func (c *countedConn) AwaitWatchTurn() {
	if c.isPolled() {
		c.listener.intake.admit(watcherLane, nil)
	}
}

// isPolled is false in a simulated network, which has no place in Go's queue.
func (c *countedConn) isPolled() bool {
	_, isTCP := c.socket.(*net.TCPConn)
	return isTCP
}

// beginTurn waits until the node has time for the TLS handshake. The turn ends with the next Write or Close.
func (c *countedConn) beginTurn() error {
	t, err := c.listener.handshakes.begin(c.listener.originOf(c), c.hasHungUp)
	c.turn.Store(t)
	return err
}

func (c *countedConn) hasHungUp() bool { return socket.HasHungUp(c.socket) }

func (c *countedConn) endTurn() {
	if c.turn.Load() == nil {
		return
	}
	if t := c.turn.Swap(nil); t != nil {
		c.listener.handshakes.end(t)
	}
}

// Write implements net.Conn.
func (c *countedConn) Write(b []byte) (int, error) {
	c.endTurn()
	c.activity.note(len(b))
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.leave()
	c.endTurn()
	return c.Conn.Close()
}

// IsSurplus tells package httpapi to refuse the requests on c, except for probes.
func (c *countedConn) IsSurplus() bool { return c.surplus }
