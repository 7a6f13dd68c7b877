package contract

import (
	"cmp"
	"encoding/json"
	"fmt"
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

	leaderless  // all requests but those for the status get no_leader
	changed     // the configuration changes at fromMs
	routine     // the same, and the node says skipTrying
	marked      // the same, and the node says canary
	slowHealthy // each report that says healthy takes slowMs
	lostHealthy // it gets no response
	overloaded  // puts, updates and renewals get 503
	limited     // they get 429
	crowded     // puts, updates and farewells get 429, but renewals succeed
	swamped     // the same, and Retry-After says 5 s
	fenced      // updates are refused

	touched    // at fromMs, a write makes no difference to the configuration, or undoes spoiled
	spoiled    // at fromMs, the configuration gets a key that the program refuses
	checkFails // the health check fails
	checkHangs // it passes when the fault is over

	checkFailsAlike // it fails with the same text throughout the fault
)

const (
	promptMs = 5
	slowMs   = 4000 // longer than a try of an ordinary call
	busyMs   = 600
	lostMs   = 1e7
	pollMs   = 25_000

	leaderlessPollMs = 15_000 // after that time without a leader, a node ends its polls
)

// exchange is a request, or a dial that was refused.
type exchange struct {
	kind       string // dial, upgrade, status, read, poll, put (with a new lease), update, renew, release, farewell or check
	state      string // of the report in a put or an update
	request    event
	node       string
	atMs       float64
	answeredMs float64 // infinite without a success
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
	served    map[uint64]int          // the number of the configuration at each revision that a response had

	seesConnections bool
	leader          string // a lone endpoint names itself, so that no client goes around it
}

type playedConn struct{ openedMs, idleMs float64 }

func newPlayedCluster(faults []fault) *playedCluster {
	return &playedCluster{faults: faults, leader: "2", beganMs: math.NaN(), conns: map[string][]playedConn{}, served: map[uint64]int{}}
}

// since returns the time of an event, to the microsecond. Adapters add up their clocks in floating point, so without
// rounding, a client that has waited for the end of a fault could come just before it, and meet the fault again.
func (c *playedCluster) since(e event) float64 { return math.Round(1000*(e.AtMs-c.beganMs)) / 1000 }

func (c *playedCluster) respond(e event) reply {
	if math.IsNaN(c.beganMs) {
		c.beganMs = e.AtMs
	}
	to, _ := url.Parse(cmp.Or(e.Connect, e.URL)) // the client has parsed it
	x := exchange{kind: "dial", node: to.Port(), atMs: c.since(e), answeredMs: math.Inf(1)}
	if e.Check {
		return c.playCheck(x)
	}
	if e.Connect != "" {
		if c.during(down, x.node, x.atMs, x.atMs) == nil {
			return reply{}
		}
		c.exchanges = append(c.exchanges, x)
		return reply{Fault: "down"}
	}
	x.kind = kindOf(e, to)
	x.request = e
	x.state = reportIn(x).State
	endMs := c.responseTime(x)
	r := c.playResponse(x, e, endMs+c.beganMs)
	if !kinds("status upgrade").counts(x) && c.during(leaderless, x.node, endMs, endMs) != nil {
		r = play(try{response: string(wire.CodeNoLeader), options: options{"retry-after": "1"}}, endMs+c.beganMs, 0)
		r.Headers[wire.HeaderNode] = "n" + x.node
		delete(r.Headers, wire.HeaderRevision)
	}
	if outage := c.during(down, x.node, x.atMs, endMs); outage != nil {
		endMs, r = max(outage.fromMs, x.atMs), reply{Fault: "cut"}
	} else if r.Status < http.StatusBadRequest {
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

// has reports whether a request meets a fault when it is sent.
func (c *playedCluster) has(kind faultKind, x exchange) bool {
	return c.during(kind, x.node, x.atMs, x.atMs) != nil
}

// playedConfig is the configuration at one time.
type playedConfig struct {
	number   int // 1 at first, and one more after each write
	document string
	kind     faultKind // of the last write
}

func (p playedConfig) etag() string { return fmt.Sprintf(`"%d"`, p.number) }

func (k faultKind) isWrite() bool {
	return k == changed || k == routine || k == marked || k == touched || k == spoiled
}

// config returns the configuration at a time. A case lists its writes in their order.
func (c *playedCluster) config(atMs float64) playedConfig {
	number, changes, extra, kind := 1, 0, "", changed
	for _, f := range c.faults {
		if !f.kind.isWrite() || f.fromMs > atMs {
			continue
		}
		number++
		extra, kind = "", f.kind
		switch f.kind {
		case changed, routine, marked:
			changes++
		case spoiled:
			extra = `,"bad":true`
		}
	}
	return playedConfig{number, fmt.Sprintf(`{"a":%d%s}`, changes, extra), kind}
}

// pollTime returns for how long a poll waits for news.
func (c *playedCluster) pollTime(x exchange) float64 {
	if x.request.Headers["If-None-Match"] != c.config(x.atMs).etag() || c.has(leaderless, x) {
		return 0
	}
	if f := c.during(leaderless, x.node, x.atMs, x.atMs+pollMs); f != nil && f.toMs-f.fromMs > leaderlessPollMs {
		return min(f.fromMs+leaderlessPollMs-x.atMs, pollMs)
	}
	for _, f := range c.faults {
		if f.kind.isWrite() && f.fromMs > x.atMs {
			return min(f.fromMs-x.atMs, pollMs)
		}
	}
	return pollMs
}

func (c *playedCluster) responseTime(x exchange) float64 {
	endMs := x.atMs + promptMs
	if x.kind == "poll" {
		endMs += c.pollTime(x)
	}
	if x.state == wire.ConsumerHealthy && c.has(slowHealthy, x) {
		endMs += slowMs
	}
	if x.state == wire.ConsumerHealthy && c.has(lostHealthy, x) {
		endMs += lostMs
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

// reportIn returns the zero report unless the request stores one.
func reportIn(x exchange) wire.ConsumerReport {
	value := []byte(x.request.Body)
	var acquire wire.Value
	if x.kind == "put" && json.Unmarshal(value, &acquire) == nil {
		value, _ = acquire.Bytes() // a damaged value has no state
	}
	var report wire.ConsumerReport
	_ = json.Unmarshal(value, &report) // neither has any other body
	return report
}

// verdict returns how a node responds, in the words of cases.txt.
func (c *playedCluster) verdict(x exchange) try {
	isWrite := kinds("put update renew").counts(x)
	isChange := kinds("put update farewell").counts(x)
	switch {
	case isWrite && c.has(overloaded, x):
		return try{response: string(wire.CodeOverloaded), options: options{"retry-after": "1"}}
	case isWrite && c.has(limited, x), isChange && c.has(crowded, x):
		return try{response: string(wire.CodeTooManyRequests), options: options{"retry-after": "1"}}
	case isChange && c.has(swamped, x):
		return try{response: string(wire.CodeTooManyRequests), options: options{"retry-after": "5"}}
	case x.kind == "update" && c.has(fenced, x):
		return try{response: string(wire.CodeStaleOwner)}
	}
	return try{response: "ok", options: options{"leader": c.leader}}
}

// playResponse returns a response that is sent at atMs of the adapter's clock.
func (c *playedCluster) playResponse(x exchange, e event, atMs float64) reply {
	config := c.config(atMs - c.beganMs)
	r := play(c.verdict(x), atMs, 15_000)
	r.Headers[wire.HeaderNode] = "n" + x.node
	if x.kind != "read" && x.kind != "poll" {
		return r
	}
	if e.Headers["If-None-Match"] == config.etag() {
		r.Status, r.Body = http.StatusNotModified, ""
		return r
	}
	revision := uint64(revisionAt(atMs))
	c.served[revision] = config.number
	text, _ := json.Marshal(wire.Config{ // it can be encoded
		Document: []byte(config.document), Digest: fmt.Sprintf("digest%x", config.document),
		ETag: config.etag(), Store: "ours", Revision: revision, Held: []uint64{},
		SkipTrying: config.kind == routine, Canary: config.kind == marked,
	})
	r.Body = string(text) + "\n"
	return r
}
