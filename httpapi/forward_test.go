package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// house is a site with a real server.
type house struct {
	site
	url       string
	forwarded string   // host:port for requests that other nodes forward
	dial      dialFunc // for send; nil for TCP
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// memberListener accepts connections as cluster.Node.ForwardedHTTP does.
type memberListener struct{ net.Listener }

func (l memberListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return memberConn{conn}, err
}

type memberConn struct{ net.Conn }

func (memberConn) Member() string { return "another-1" }

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

func newHouse(t *testing.T, name string, adjust ...func(*httpapi.Config, *http.Server)) *house {
	t.Helper()
	return newHouseOn(t, name, listen(t), listen(t), adjust...)
}

func newHouseOn(t *testing.T, name string, listener, forwarded net.Listener, adjust ...func(*httpapi.Config, *http.Server)) *house {
	t.Helper()
	url := "http://" + listener.Addr().String()
	node := newFakeNode(name, url)
	cfg, server := httpapi.Config{Node: node}, httpapi.NewHTTPServer(listener.Addr().String(), nil)
	for _, f := range adjust {
		f(&cfg, server)
	}
	handler := newHandler(t, cfg)
	t.Cleanup(handler.Drain)
	awaitFirstRead(t, handler, node)
	server.Handler = httpapi.NewHTTPServer("", handler).Handler
	members := httpapi.NewForwardedServer(handler)
	served := make(chan error, 2)
	go func() { served <- server.Serve(listener) }()
	go func() { served <- members.Serve(memberListener{forwarded}) }()
	t.Cleanup(func() {
		handler.Close()
		server.Close()
		members.Close()
		<-served
		<-served
	})
	return &house{site: site{t: t, node: node, handler: handler}, url: url, forwarded: forwarded.Addr().String()}
}

// pair returns a leader and a follower of it.
func pair(t *testing.T, adjust ...func(*httpapi.Config, *http.Server)) (leader, follower *house) {
	leader, follower = newHouse(t, "n1", adjust...), newHouse(t, "n2", adjust...)
	follower.node.follow(cluster.Peer{Name: "n1", HTTPAddress: leader.url})
	follower.node.through, follower.node.reach = leader.node, leader.forwarded
	return leader, follower
}

// pairInMemory is pair for a synctest bubble. All timeouts of its servers are short.
func pairInMemory(t *testing.T, short time.Duration) (leader, follower *house) {
	start := func(name string, forwarded memory) *house {
		clients := make(memory)
		h := newHouseOn(t, name, clients, forwarded, func(cfg *httpapi.Config, s *http.Server) {
			cfg.BodyTimeout, s.ReadTimeout, s.WriteTimeout = short, short, short
		})
		h.dial = clients.dial
		return h
	}
	toLeader := make(memory)
	leader, follower = start("n1", toLeader), start("n2", make(memory))
	follower.node.follow(cluster.Peer{Name: "n1", HTTPAddress: leader.url})
	follower.node.through, follower.node.dial = leader.node, toLeader.dial
	return leader, follower
}

// send sends a request over the network; headers are "Name: value" lines.
func (h *house) send(ctx context.Context, method, target, body string, headers ...string) *answer {
	h.t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, h.url+target, strings.NewReader(body))
	if err != nil {
		h.t.Fatal(err)
	}
	for _, line := range headers {
		name, text, _ := strings.Cut(line, ": ")
		r.Header.Add(name, text)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: h.dial, DisableKeepAlives: true}}
	response, err := client.Do(r)
	if err != nil {
		if ctx.Err() == nil {
			h.t.Errorf("%s %s: %v", method, target, err)
		}
		return &answer{t: h.t}
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		h.t.Errorf("%s %s: %v", method, target, err)
	}
	a := &answer{t: h.t, what: method + " " + target, status: response.StatusCode, header: response.Header, body: string(data)}
	a.check(method, target)
	return a
}

// If this fails, writes work only on the leader, or lose a condition on the way there.
func TestFollowerPassesOn(t *testing.T) {
	leader, follower := pair(t)
	ctx := t.Context()
	a := decode[wire.Granted](follower.send(ctx, "POST", "/v1/acquire/a%20b/x", `{"holder":"A","ttlMs":10000}`).is(201, wire.Applied))
	if a.Node != "n2" || a.Token != 1 {
		t.Errorf("granted %+v", a)
	}
	// The Connection header asks proxies to drop the token. It must arrive anyway.
	follower.send(ctx, "PUT", "/v1/kv/a%20b%2Fx", "v", "Fence-Token: 1", "Idempotency-Key: w", `If-None-Match: *`,
		"Request-Base: 0", "Change-Reason: why", "Content-Type: text/plain", "Connection: Fence-Token").
		is(201, wire.Applied).has("ETag", `"2"`).has("Fencekv-Node", "n2").has("Fencekv-Leader", leader.url).has("Idempotency-Key", "w")
	meta := decode[wire.Entry](leader.send(ctx, "GET", "/v1/kv/a%20b/x?meta", ""))
	if meta.Token != 1 || meta.Reason != "why" || meta.ContentType != "text/plain" || meta.RequestID != "w" || meta.Size != 1 {
		t.Errorf("meta %+v", meta)
	}
	follower.send(ctx, "PUT", "/v1/kv/a%20b/x", "w", "Fence-Token: 1", `If-Match: "9"`).is(412, wire.Refused)
	follower.send(ctx, "DELETE", "/v1/kv/a%20b/x", "", "Fence-Token: 1", `If-Match: "2"`, `Request-Id: "quoted"`).is(200, wire.Applied).has("Idempotency-Key", "quoted")
	follower.send(ctx, "POST", "/v1/txn", `{"resource":"r","ops":[{"op":"put","key":"y","value":"1"}]}`).is(200, wire.Applied)
	// The follower has applied nothing yet, but its answer must include the seal.
	seal := decode[wire.Fate](follower.send(ctx, "POST", "/v1/seal/r?id=z", "").is(200, wire.Applied).has("Idempotency-Key", "z"))
	if seal.StoreRevision < seal.Revision {
		t.Errorf("a store at revision %d knows of revision %d", seal.StoreRevision, seal.Revision)
	}
	follower.send(ctx, "POST", "/v1/revoke/a%20b/x", "").is(200, wire.Applied)
	// These are answered by the leader itself.
	follower.send(ctx, "POST", "/v1/acquire/a%20b/x", `{"holder":"A","ttlMs":10000,"waitMs":10}`, "Idempotency-Key: l",
		"Request-Base: 0", "Connection: Request-Base").is(201, wire.Applied).has("Fencekv-Node", "n1").has("Idempotency-Key", "l")
	follower.send(ctx, "DELETE", "/v1/cluster/members/n3", "").is(200, wire.Applied).has("Fencekv-Node", "n1")
	if follower.node.index != 0 {
		t.Errorf("the follower applied %d commands itself", follower.node.index)
	}
}

// A follower refuses invalid requests and answers reads without the leader.
func TestFollowerAnswers(t *testing.T) {
	_, follower := pair(t)
	follower.send(t.Context(), "PUT", "/v1/kv/k", "v", "Fence-Token: 05").is(400, wire.NotApplied).has("Fencekv-Node", "n2")
	follower.send(t.Context(), "GET", "/v1/kv/k", "").is(404, "").has("Fencekv-Node", "n2")
}

// If this fails, two nodes that take each other for the leader forward a request for ever.
func TestForwardedOnlyOnce(t *testing.T) {
	one, two := pair(t)
	one.node.follow(cluster.Peer{Name: "n2", HTTPAddress: two.url})
	one.node.reach = two.forwarded
	for _, h := range []*house{one, two} {
		h.send(t.Context(), "POST", "/v1/acquire/k", goodAcquire+`,"waitMs":10}`).is(503, wire.NotApplied).fails(wire.CodeNoLeader)
	}
}

// If this fails, a follower of a new cluster refuses acquires that wait, although it is ready.
func TestForwardBeforeLeaderHasAddress(t *testing.T) {
	leader, _ := pair(t)
	follower := newHouse(t, "n3", func(cfg *httpapi.Config, _ *http.Server) { cfg.Node = withoutAddress{cfg.Node} })
	follower.node.follow(cluster.Peer{Name: leader.node.name})
	follower.node.reach = leader.forwarded
	follower.send(t.Context(), "POST", "/v1/acquire/k", goodAcquire+`,"waitMs":10}`).is(201, wire.Applied)
}

// withoutAddress is a node that has no record of its leader yet.
type withoutAddress struct{ httpapi.Node }

func (n withoutAddress) Leader() (cluster.Peer, bool) {
	leader, _ := n.Node.Leader()
	return leader, false
}

// If this fails, a client can pretend that a node vouches for it, and act as somebody else.
func TestClientsSetNoNodeHeaders(t *testing.T) {
	leader, follower := pair(t)
	for _, h := range []*house{leader, follower} {
		for _, header := range []string{"Fencekv-Principal: ops", "fencekv-forwarded: n1"} {
			h.send(t.Context(), "PUT", "/v1/kv/k", "v", header).is(400, wire.NotApplied).fails(wire.CodeInvalidRequest)
		}
	}
	member := *leader
	member.url = "http://" + leader.forwarded
	member.send(t.Context(), "PUT", "/v1/kv/k", "v", "Fencekv-Principal: ops").is(201, wire.Applied)
}

func TestNoLeaderToForwardTo(t *testing.T) {
	_, follower := pair(t)
	dead := listen(t)
	dead.Close()
	follower.node.reach = dead.Addr().String()
	for _, leader := range []cluster.Peer{
		{}, {Name: "n1", HTTPAddress: "http://" + dead.Addr().String()}, {Name: "n2", HTTPAddress: follower.url},
	} {
		follower.node.follow(leader)
		if leader.Name == "n2" {
			follower.node.name = "elsewhere" // knows itself as the leader's address, and does not lead
		}
		follower.node.through = nil
		for _, a := range []*answer{
			follower.send(t.Context(), "PUT", "/v1/kv/k", "v", "Idempotency-Key: w"),
			follower.send(t.Context(), "POST", "/v1/acquire/k", goodAcquire+`,"waitMs":10}`, "Idempotency-Key: w"),
		} {
			a.is(503, wire.NotApplied).has("Retry-After", "1").has("Fencekv-Node", "n2").has("Idempotency-Key", "w").fails(wire.CodeNoLeader)
		}
	}
}

// silentLeader is a leader that answers some requests. After that, it reads each request and gives no
// answer.
func silentLeader(t *testing.T, answers int32) (address string, requests *atomic.Int32) {
	t.Helper()
	requests = new(atomic.Int32)
	listener := listen(t)
	server := httpapi.NewForwardedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if requests.Add(1) > answers {
			panic(http.ErrAbortHandler)
		}
		for _, line := range []string{"Fencekv-Node: n1", "Cache-Control: no-store, no-transform", "Fence-Outcome: applied"} {
			name, text, _ := strings.Cut(line, ": ")
			w.Header().Set(name, text)
		}
		if r.Method != http.MethodPut && r.Method != http.MethodDelete {
			w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
		}
		w.Header().Set("Content-Type", wire.TypeJSON)
		io.WriteString(w, `{"clusterId":"c1","term":1,"members":[],"node":"n1"}`)
	}))
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.Addr().String(), requests
}

// If this fails, a request takes effect twice, or the caller is told that it had no effect. A node
// must not send a request again, and must also keep net/http from doing that on a connection that
// was used before.
func TestCutAfterSend(t *testing.T) {
	for _, kept := range []int32{0, 1} {
		for _, row := range []struct{ method, target, body string }{
			{"DELETE", "/v1/cluster/members/n3", ""},
			{"POST", "/v1/acquire/k", goodAcquire + `,"waitMs":60000}`},
		} {
			_, follower := pair(t)
			address, requests := silentLeader(t, kept)
			follower.node.reach = address
			for range kept {
				follower.send(t.Context(), "DELETE", "/v1/cluster/members/n3", "").is(200, wire.Applied)
			}
			a := follower.send(t.Context(), row.method, row.target, row.body).is(504, wire.Unknown).has("Fencekv-Node", "n2")
			a.fails(wire.CodeOutcomeUnknown)
			if row.method == "POST" && a.header.Get("Idempotency-Key") == "" {
				t.Errorf("%s: the answer does not say which request to ask for", row.target)
			}
			if n := requests.Load(); n != kept+1 {
				t.Errorf("%s %s: the leader got %d requests, want %d", row.method, row.target, n, kept+1)
			}
		}
	}
}

// If this fails, a caller waits in the queue of a node that no longer leads, and never gets the
// lock.
func TestReplacedLeader(t *testing.T) {
	leader, follower := pair(t)
	leader.acquire("k", "A")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	answered := make(chan *answer, 1)
	go func() {
		answered <- follower.send(ctx, "POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, "Idempotency-Key: b")
	}()
	leader.waitFor(func() bool { return leader.node.state.Waiter("k", "b") != nil })
	follower.node.follow(cluster.Peer{Name: "n3", HTTPAddress: "http://n3"})
	(<-answered).is(504, wire.Unknown).has("Idempotency-Key", "b").fails(wire.CodeOutcomeUnknown)
}

// If this fails, nobody can wait for a lock longer than the timeouts of the servers.
func TestWaitOutlastsServerTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const short = 200 * time.Millisecond
		leader, follower := pairInMemory(t, short)
		a := decode[wire.Granted](leader.do("POST", "/v1/acquire/k", goodAcquire+"}"))
		granted := make(chan *answer, 1)
		go func() {
			granted <- follower.send(t.Context(), "POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, "Idempotency-Key: b")
		}()
		leader.waitFor(func() bool { return leader.node.state.Waiter("k", "b") != nil })
		<-time.After(3 * short) // nothing but time can show that no timeout strikes
		leader.do("POST", "/v1/release/k", `{"leaseId":"`+a.LeaseID+`"}`).is(200, wire.Applied)
		if b := decode[wire.Granted]((<-granted).is(201, wire.Applied)); b.Holder != "B" {
			t.Errorf("granted %+v", b)
		}
	})
}

// If this fails, a node can't stop while somebody waits there for a lock.
func TestDrainEndsWaitForLock(t *testing.T) {
	for _, at := range []string{"leader", "follower"} {
		synctest.Test(t, func(t *testing.T) {
			leader, h := pairInMemory(t, time.Minute)
			if at == "leader" {
				h = leader
			}
			leader.do("POST", "/v1/acquire/k", goodAcquire+"}").is(201, wire.Applied)
			time.AfterFunc(time.Second, h.handler.Drain)
			start := time.Now()
			h.send(t.Context(), "POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, "Idempotency-Key: b").is(504, wire.Unknown)
			if took := time.Since(start); took < time.Second || took > 2*time.Second {
				t.Errorf("the wait at the %s ended after %s, and the node began to stop after 1s", at, took)
			}
		})
	}
}

// If this fails, a slow change of members is canceled as if its caller had hung up.
func TestSlowChangeOutlastsServerTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const short = 100 * time.Millisecond
		h, _ := pairInMemory(t, short)
		h.node.hold = make(chan struct{})
		time.AfterFunc(3*short, func() { close(h.node.hold) })
		h.send(t.Context(), "DELETE", "/v1/cluster/members/n2", "").is(200, wire.Applied)
	})
}

// If this fails, only a few hundred callers can wait for locks through one follower.
func TestManyWaitThroughFollower(t *testing.T) {
	const waiters = 600
	leader, follower := pair(t)
	leader.do("POST", "/v1/acquire/k", goodAcquire+"}").is(201, wire.Applied)
	ctx, hangUp := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for i := range waiters {
		waiting.Go(func() {
			follower.send(ctx, "POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, fmt.Sprint("Idempotency-Key: w", i))
		})
	}
	leader.waitFor(func() bool {
		for i := range waiters {
			if leader.node.state.Waiter("k", fmt.Sprint("w", i)) == nil {
				return false
			}
		}
		return true
	})
	hangUp()
	waiting.Wait()
}

// If this fails, a caller that hangs up on a follower stays in the queue of the leader.
func TestHangUpThroughFollower(t *testing.T) {
	leader, follower := pair(t)
	leader.do("POST", "/v1/acquire/k", goodAcquire+"}").is(201, wire.Applied)
	ctx, hangUp := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		follower.send(ctx, "POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, "Idempotency-Key: b")
	}()
	leader.waitFor(func() bool { return leader.node.state.Waiter("k", "b") != nil })
	hangUp()
	<-done
	leader.waitFor(func() bool { return leader.node.state.Waiter("k", "b") == nil })
}
