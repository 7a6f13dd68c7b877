package contract

import (
	"cmp"
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// fault is what some nodes suffer for a while. Times are milliseconds since the client's first try.
type fault struct {
	kind         faultKind
	nodes        string // their numbers, such as "12"
	fromMs, toMs float64
}

type faultKind int

const (
	down   faultKind = iota // connections break, and new ones are refused
	frozen                  // responses come when the fault is over
	slow                    // each response takes slowMs
	busy                    // each response takes busyMs
	lost                    // requests get no response
	lossy                   // a random third of them gets none
)

const (
	promptMs = 5
	slowMs   = 4000 // longer than a try of an ordinary call
	busyMs   = 600
	lostMs   = 1e7
	pollMs   = 25_000
)

// exchange is a request, or a dial that was refused.
type exchange struct {
	kind       string // dial, upgrade, status, read, poll, put (with a new lease), update, renew, release or farewell
	node       string
	atMs       float64
	answeredMs float64 // infinite without a response
	connects   bool    // no connection to the node was idle
}

// playedCluster is three nodes with faults, of which the second leads. It counts connections as a client over
// HTTP/1.1 needs them, if that never throws one away, unless it sees the real ones.
type playedCluster struct {
	faults    []fault
	beganMs   float64
	exchanges []exchange
	conns     map[string][]playedConn // by node
	random    *rand.Rand              // for the fault lossy

	seesConnections bool
	leader          string // a lone endpoint names itself, so that no client goes around it
}

type playedConn struct{ openedMs, idleMs float64 }

func newPlayedCluster(faults []fault) *playedCluster {
	return &playedCluster{faults: faults, leader: "2", beganMs: math.NaN(), conns: map[string][]playedConn{}}
}

func (c *playedCluster) respond(e event) reply {
	if math.IsNaN(c.beganMs) {
		c.beganMs = e.AtMs
	}
	to, _ := url.Parse(cmp.Or(e.Connect, e.URL)) // the client has parsed it
	x := exchange{kind: "dial", node: to.Port(), atMs: e.AtMs - c.beganMs, answeredMs: math.Inf(1)}
	if e.Connect != "" {
		if c.during(down, x.node, x.atMs, x.atMs) == nil {
			return reply{}
		}
		c.exchanges = append(c.exchanges, x)
		return reply{Fault: "down"}
	}
	x.kind = kindOf(e, to)
	endMs := c.responseTime(x)
	r := c.playResponse(x, e, endMs+c.beganMs)
	if outage := c.during(down, x.node, x.atMs, endMs); outage != nil {
		endMs, r = max(outage.fromMs, x.atMs), reply{Fault: "cut"}
	} else {
		x.answeredMs = endMs
	}
	x.connects = e.connects
	if !c.seesConnections {
		x.connects = c.occupy(x, endMs)
	}
	c.exchanges = append(c.exchanges, x)
	r.AfterMs = endMs - x.atMs
	return r
}

// during returns a fault that a node has at some moment between two times, or nil.
func (c *playedCluster) during(kind faultKind, node string, fromMs, toMs float64) *fault {
	for _, f := range c.faults {
		if f.kind == kind && strings.Contains(f.nodes, node) && f.fromMs <= toMs && fromMs < f.toMs {
			return &f
		}
	}
	return nil
}

func (c *playedCluster) responseTime(x exchange) float64 {
	endMs := x.atMs + promptMs
	if x.kind == "poll" {
		endMs += pollMs
	}
	if c.during(slow, x.node, x.atMs, x.atMs) != nil {
		endMs += slowMs
	}
	if c.during(busy, x.node, x.atMs, x.atMs) != nil {
		endMs += busyMs
	}
	unlucky := c.during(lossy, x.node, x.atMs, x.atMs) != nil && c.random.IntN(3) == 0
	if unlucky || c.during(lost, x.node, x.atMs, x.atMs) != nil {
		endMs += lostMs
	}
	if f := c.during(frozen, x.node, endMs, endMs); f != nil {
		return f.toMs
	}
	return endMs
}

// occupy uses a connection until endMs, and reports whether that is a new one.
func (c *playedCluster) occupy(x exchange, endMs float64) bool {
	conns := slices.DeleteFunc(c.conns[x.node], func(conn playedConn) bool { return c.during(down, x.node, conn.openedMs, x.atMs) != nil })
	idle := slices.IndexFunc(conns, func(conn playedConn) bool { return conn.idleMs <= x.atMs+roundingMs })
	if idle < 0 {
		conns = append(conns, playedConn{x.atMs, endMs})
	} else {
		conns[idle].idleMs = endMs
	}
	c.conns[x.node] = conns
	return idle < 0
}

func kindOf(e event, to *url.URL) string {
	switch {
	case to.Path == wire.RouteLink:
		return "upgrade"
	case to.Path == wire.RouteConfig && to.Query().Has("wait"):
		return "poll"
	case to.Path == wire.RouteConfig:
		return "read"
	case strings.HasPrefix(to.Path, wire.RouteAcquire):
		return "put"
	case strings.HasPrefix(to.Path, wire.RouteRenew):
		return "renew"
	case strings.HasPrefix(to.Path, wire.RouteRelease):
		return "release"
	case e.Method == http.MethodPut:
		return "update"
	case e.Method == http.MethodDelete:
		return "farewell"
	}
	return "status"
}

// playResponse returns a success that is sent at atMs of the adapter's clock. The configuration never changes.
func (c *playedCluster) playResponse(x exchange, e event, atMs float64) reply {
	const etag = `"1"`
	r := play(try{response: "ok", options: options{"leader": c.leader}}, atMs, 15_000)
	r.Headers[wire.HeaderNode] = "n" + x.node
	if x.kind != "read" && x.kind != "poll" {
		return r
	}
	if e.Headers["If-None-Match"] == etag {
		r.Status, r.Body = http.StatusNotModified, ""
		return r
	}
	text, _ := json.Marshal(wire.Config{ // it can be encoded
		Document: json.RawMessage(`{"a":1}`), Digest: "digest", ETag: etag, Store: "ours", Revision: uint64(revisionAt(atMs)), Held: []uint64{},
	})
	r.Body = string(text) + "\n"
	return r
}
