package httpapi_test

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a caller gets an error that nothing explains.
func TestEveryCodeIsExplained(t *testing.T) {
	s := newSite(t)
	index := s.do("GET", "/problems/", "").is(200, "").has("Content-Type", "text/html; charset=utf-8").body
	for _, info := range wire.Codes() {
		page := s.do("GET", wire.RouteProblems+string(info.Code), "").is(200, "").body
		if !strings.Contains(page, info.Title) || !strings.Contains(page, string(info.Code)) {
			t.Errorf("page of %s: %s", info.Code, page)
		}
		if !strings.Contains(index, `href="/problems/`+string(info.Code)+`"`) {
			t.Errorf("the index does not lead to %s", info.Code)
		}
	}
}

func TestStatus(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	status := decode[wire.Status](s.do("GET", "/v1/status", "").is(200, ""))
	want := fsm.DefaultSettings()
	equal(t, "status", wire.Status{
		Level: 1, KnownLevel: fsm.KnownLevel(), AuditLog: new(false), Encrypted: new(false),
		Name: "n1", ServerID: "n1-1", ClusterID: "c1", Role: "leader", Build: "test", Term: 1,
		LeaderName: "n1", LeaderAddress: "http://n1.example:8700", Revision: 1, Token: 1,
		Sizes:         &wire.Sizes{Fences: status.Counts.Bytes},
		RequestWindow: 600_000, ClockMs: 1_000, Settings: wire.Settings{
			RequestRetentionMs: want.RequestRetentionMs, MaxRequests: want.MaxRequests, History: want.History, MaxValue: want.MaxValue, MaxSize: want.MaxSize,
		},
	}, status, "Counts", "Limits", "Members", "WallClock")
	if status.Counts.Locks != 1 || status.Limits.MaxTxnOps != fsm.MaxTxnOps || status.Limits.MaxPage != wire.MaxPage {
		t.Errorf("counts %+v, limits %+v", status.Counts, status.Limits)
	}
	hello := decode[cluster.Hello](s.do("GET", "/v1/peer", "").is(200, ""))
	if hello.Name != "n1" || hello.ServerID != "n1-1" {
		t.Errorf("hello %+v", hello)
	}
	if body := s.do("GET", "/healthz", "").is(200, "").body; body != "ok\n" {
		t.Errorf("health %q", body)
	}
}

// If this fails, load balancers send requests to a node that can't serve them.
func TestReady(t *testing.T) {
	s := newSite(t)
	s.do("GET", "/readyz", "").is(200, "")
	s.node.failWith(&cluster.Error{Reason: cluster.NoLeader})
	s.do("GET", "/readyz", "").is(503, "").fails(wire.CodeNotReady)
	s.do("GET", "/healthz", "").is(200, "")
	s.do("GET", "/v1/kv/k?consistency=stale", "").is(404, "")
	s.do("GET", "/v1/kv/k", "").is(503, "").has("Retry-After", "1").fails(wire.CodeNoLeader)
}

func TestMembers(t *testing.T) {
	s := newSite(t)
	joined := decode[cluster.Joined](s.do("POST", "/v1/cluster/members",
		`{"name":"n2","serverId":"n2-1","raftAddress":"n2:1"}`).is(200, wire.Applied))
	if joined.ClusterID != "c1" {
		t.Errorf("joined %+v", joined)
	}
	view := decode[wire.Cluster](s.do("DELETE", "/v1/cluster/members/n2", "").is(200, wire.Applied))
	if view.Leader != "n1" || len(view.Members) != 1 || !view.Members[0].Voter {
		t.Errorf("cluster %+v", view)
	}
	s.do("POST", "/v1/cluster/transfer", `{"to":"n2"}`).is(200, wire.Applied)
	s.do("POST", "/v1/cluster/transfer", `{}`).is(200, wire.Applied)
	if got := fmt.Sprint(s.node.asked); got != "[join n2 remove n2 transfer n2 transfer ]" {
		t.Errorf("asked %s", got)
	}
	s.do("DELETE", "/v1/cluster/members/", "").is(400, wire.NotApplied)
	decode[wire.Cluster](s.do("GET", "/v1/cluster", "").is(200, ""))
}

// If this fails, callers don't know whether a failed write may have taken effect.
func TestErrorsOfTheNode(t *testing.T) {
	s := newSite(t)
	for _, row := range []struct {
		err     error
		status  int
		code    wire.Code
		outcome wire.Outcome
		wait    string
	}{
		{&cluster.Error{Reason: cluster.NoLeader}, 503, wire.CodeNoLeader, wire.NotApplied, "1"},
		{&cluster.Error{Reason: cluster.NotReady, RetryAfter: 2500 * time.Millisecond}, 503, wire.CodeNotReady, wire.NotApplied, "3"},
		{&cluster.Error{Reason: cluster.Overloaded}, 503, wire.CodeOverloaded, wire.NotApplied, "1"},
		{&cluster.Error{Reason: cluster.StorageLow, RetryAfter: 5 * time.Second, Err: errors.New("n1 has 1 MiB free")}, 507, wire.CodeStorageLow, wire.NotApplied, "5"},
		{&cluster.Error{Reason: cluster.TimedOut}, 503, wire.CodeNotReady, wire.NotApplied, "1"},
		{&cluster.Error{Reason: cluster.Removed}, 410, wire.CodeRemovedFromCluster, wire.NotApplied, ""},
		{&cluster.Error{Reason: cluster.Conflict, Err: errors.New("taken")}, 409, wire.CodeClusterConflict, wire.NotApplied, ""},
		{&cluster.Error{Reason: cluster.Lost, Unknown: true}, 504, wire.CodeOutcomeUnknown, wire.Unknown, ""},
		{fmt.Errorf("propose: %w", &cluster.Error{Reason: cluster.TimedOut, Unknown: true}), 504, wire.CodeOutcomeUnknown, wire.Unknown, ""},
		{&cluster.Error{Reason: "new"}, 500, wire.CodeInternal, wire.NotApplied, ""},
		{errors.New("something else"), 504, wire.CodeOutcomeUnknown, wire.Unknown, ""},
	} {
		s.node.failWith(row.err)
		for _, method := range []string{"PUT /v1/kv/k", "DELETE /v1/cluster/members/x"} {
			verb, target, _ := strings.Cut(method, " ")
			a := s.do(verb, target, "").is(row.status, row.outcome).has("Retry-After", row.wait)
			a.fails(row.code)
			if strings.Contains(a.body, "something else") {
				t.Errorf("the answer has an internal error text: %s", a.body)
			}
		}
		if a := s.do("PUT", "/v1/kv/k", ""); a.header.Get("Idempotency-Key") == "" {
			t.Errorf("%v: the answer does not name the request", row.err)
		}
	}
	s.node.failWith(&cluster.Error{Reason: cluster.NoSuchMember})
	s.do("DELETE", "/v1/cluster/members/x", "").is(404, wire.NotApplied).has("Retry-After", "").fails(wire.CodeMemberNotFound)
}

func TestInvalidConfig(t *testing.T) {
	node := newFakeNode("n1", "http://n1")
	for _, cfg := range []httpapi.Config{
		{}, {Node: node, BodyTimeout: -1}, {Node: node, MaxRequests: -1}, {Node: node, MaxBodies: 1},
	} {
		if _, err := httpapi.New(cfg); err == nil {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}

// If this fails, workers lose their locks because the node is busy or many others are waiting.
func TestHoldersComeFirst(t *testing.T) {
	const most = 16 // a sixteenth of it is kept for holders
	s := newSite(t, func(cfg *httpapi.Config) { cfg.MaxRequests, cfg.MaxWaiters = most, 2*most })
	held := s.acquire("k", "A")
	var asked sync.WaitGroup
	ask := func(method, target, body string) { asked.Go(func() { s.do(method, target, body) }) }
	for i := range 2 * most { // one at a time, because an acquire counts as a request until it waits
		ask("POST", "/v1/acquire/k", fmt.Sprintf(`{"holder":"B%d","ttlMs":10000,"waitMs":50000}`, i))
		s.waitFor(func() bool { return s.node.state.Counts().Waiters == int64(i+1) })
	}
	s.do("POST", "/v1/acquire/k", `{"holder":"C","ttlMs":10000,"waitMs":2000}`).is(503, wire.NotApplied).has("Retry-After", "1").fails(wire.CodeOverloaded)
	s.do("PUT", "/v1/kv/x", "v").is(201, wire.Applied)

	s.node.hold = make(chan struct{})
	for s.do("PUT", "/v1/kv/x", "v").status != 503 {
		ask("DELETE", "/v1/cluster/members/n2", "") // stays, unless it comes when the node is full
		time.Sleep(time.Millisecond)
	}
	for _, probe := range []string{"/healthz", "/readyz", "/metrics", "/v1/status"} {
		if a := s.do("GET", probe, ""); a.status != 200 {
			t.Errorf("%s of a full node: %d", probe, a.status)
		}
	}
	lease := `{"leaseId":"` + held.LeaseID + `"}`
	s.do("POST", "/v1/renew/k", lease).is(200, wire.Applied)
	s.do("POST", "/v1/release/k", lease).is(200, wire.Applied)
	close(s.node.hold)
	s.node.pass(time.Minute)
	asked.Wait()
	s.do("PUT", "/v1/kv/x", "v").is(200, wire.Applied)
}

// If this fails, large or slow uploads use up all memory of a node.
func TestBodyMemory(t *testing.T) {
	s := newSite(t)
	const bound = 12<<20 + 1 // what one transaction may need
	s.handler = newHandler(t, httpapi.Config{Node: s.node, MaxBodies: bound})
	held := s.acquire("lock", "A")
	value := strings.Repeat("x", 256<<10)
	for range 2 * bound / len(value) {
		s.do("PUT", "/v1/kv/k", value).is2xx()
	}
	out, in := io.Pipe()
	done := make(chan int)
	go func() {
		r := httptest.NewRequest("POST", "/v1/txn", out)
		r.Host = "localhost"
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		done <- w.Code
	}()
	if _, err := in.Write([]byte("{")); err != nil { // returns once the body is being read
		t.Fatal(err)
	}
	s.do("PUT", "/v1/kv/k", value).is2xx() // what is only announced takes no memory
	if _, err := in.Write(make([]byte, 9<<20)); err != nil {
		t.Fatal(err)
	}
	s.do("PUT", "/v1/kv/k", value).is(503, wire.NotApplied).fails(wire.CodeOverloaded)
	// Slow uploads must not make a holder lose its lock.
	s.do("POST", "/v1/renew/lock", `{"leaseId":"`+held.LeaseID+`"}`).is(200, wire.Applied)
	in.Close()
	if code := <-done; code != 400 {
		t.Errorf("half a body: %d", code)
	}
	s.do("PUT", "/v1/kv/k", value).is2xx()
}
