package httpapi_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, Java's HttpClient and curl --http2 can't use a node without TLS.
func TestUpgradeOfferIsIgnored(t *testing.T) {
	h := newHouse(t, "n1")
	for _, protocol := range []string{"h2c", "TLS/1.2", "websocket"} {
		offer := []string{"Connection: Upgrade, HTTP2-Settings", "Upgrade: " + protocol, "HTTP2-Settings: AAEAAEAA"}
		h.send(t.Context(), "GET", "/healthz", "", offer...).is(200, "")
		h.send(t.Context(), "PUT", "/v1/kv/"+protocol, "v", offer...).is(201, wire.Applied)
	}
}

// If this fails, a cache or a reader behind a proxy that compresses gets 400, or misses a change.
func TestIfNoneMatchOnRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.do("PUT", "/v1/kv/k", "v").has("ETag", `"1"`)
		for tags, status := range map[string]int{
			`W/"1"`: 304, `"7", "1"`: 304, `,W/"a,b" ,, W/"1",`: 304, "*": 304, "\"7\"\n\"1\"": 304,
			`W/"7"`: 200, `"7","8"`: 200, `"1-gzip"`: 304, `W/"1-zstd"`: 304, `"7-gzip"`: 200, `"01"`: 200, `""`: 200, "": 200,
			"1": 400, `"1`: 400, `w/"1"`: 400, `*, "1"`: 400, `"1"x`: 400,
		} {
			headers := strings.Split("If-None-Match: "+strings.ReplaceAll(tags, "\n", "\nIf-None-Match: "), "\n")
			for _, target := range []string{"/v1/kv/k", "/v1/kv/k?wait=1s"} {
				start := time.Now()
				got := s.do("GET", target, "", headers...).status
				if waited := time.Since(start) > 0; got != status || waited != (status == 304 && target != "/v1/kv/k") {
					t.Errorf("%s with %q: %d after %s, want %d", target, tags, got, time.Since(start), status)
				}
			}
		}
		s.do("GET", "/v1/kv/missing?wait=1s", "", "If-None-Match: *").fails(wire.CodeKeyNotFound)
	})
}

// If this fails, a caller behind a proxy that compresses can't write with the ETag that it has read, or overwrites
// a newer value with it.
func TestRewrittenETag(t *testing.T) {
	s := newSite(t)
	for _, form := range []string{`W/"%d"`, `"%d-gzip"`, `"%d-zstd"`, `"%d-br"`, `W/"%d-gzip"`, `"%d-gzip-br"`} {
		old := decode[wire.Written](s.do("PUT", "/v1/kv/k", "v").is(201, wire.Applied)).Revision
		now := decode[wire.Written](s.do("PUT", "/v1/kv/k", "w", "If-Match: "+fmt.Sprintf(form, old)).is(200, wire.Applied)).Revision
		s.do("PUT", "/v1/kv/k", "x", "If-Match: "+fmt.Sprintf(form, old)).fails(wire.CodeRevisionMismatch)
		s.do("DELETE", "/v1/kv/k", "", "If-Match: "+fmt.Sprintf(form, now)).is(200, wire.Applied)
	}
}

// addressLog is an audit log that keeps the address in its last line.
type addressLog struct {
	mu   sync.Mutex
	last struct{ Address string }
}

func (l *addressLog) Change(line []byte) { l.Refusal(line) }
func (l *addressLog) Dropped() uint64    { return 0 }

func (l *addressLog) Refusal(line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	json.Unmarshal(line, &l.last)
}

// If this fails, all users of a proxy share its limits and its name in the audit log, or a caller can choose
// its own address.
func TestTrustedProxies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log addressLog
		g := newGuarded(t, func(c *httpapi.Config) {
			c.AuditLog, c.MaxFailures = &log, 1
			c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::9/128")}
		})
		for _, row := range []struct{ peer, forwardedFor, want string }{
			{"10.0.0.9:1", "", "10.0.0.9"},
			{"10.0.0.9:1", "192.0.2.1", "192.0.2.1"},
			{"10.0.0.9:1", "192.0.2.1, 192.0.2.2", "192.0.2.2"},
			{"10.0.0.9:1", "192.0.2.1\n192.0.2.3:4711,10.0.0.8", "192.0.2.3"},
			{"10.0.0.9:1", "192.0.2.1, unknown, 10.0.0.7", "10.0.0.7"},
			{"[fd00::9]:1", "[2001:db8::1]:4711", "2001:db8::1"},
			{"[::ffff:10.0.0.9]:1", "::ffff:192.0.2.4", "192.0.2.4"},
			{"192.0.2.5:1", "192.0.2.1", "192.0.2.5"},
		} {
			r := httptest.NewRequest("GET", "/v1/kv/k", nil)
			r.Host, r.RemoteAddr = "localhost", row.peer
			if row.forwardedFor != "" {
				r.Header["X-Forwarded-For"] = strings.Split(row.forwardedFor, "\n")
			}
			w := httptest.NewRecorder()
			g.handler.ServeHTTP(w, r)
			if w.Code != http.StatusUnauthorized || log.last.Address != row.want { // an address gets only one 401
				t.Errorf("%+v: %d for %s", row, w.Code, log.last.Address)
			}
		}
	})
}

// If this fails, a caller hears "not applied" about a write that its proxy has sent to another node before.
// Or callers without a proxy never hear it.
func TestOutcomeThroughProxy(t *testing.T) {
	leader, follower := pair(t, func(c *httpapi.Config, _ *http.Server) { c.Hosts = []string{"kv.example"} })
	leader.do("PUT", "/v1/kv/k", "v", "Request-Id: first").is(201, wire.Applied)
	fail := func(reason cluster.Reason) {
		leader.node.mu.Lock()
		defer leader.node.mu.Unlock()
		leader.node.err = &cluster.Error{Reason: reason}
	}
	own := strings.TrimPrefix(follower.url, "http://")
	_, port, _ := net.SplitHostPort(own)
	const wait = `{"holder":"A","ttlMs":1000,"waitMs":1000}`
	direct, proxied := "HTTP/1.1\r\nHost: "+own, "HTTP/1.1\r\nVia: 1.1 x\r\nHost: "+own
	for _, row := range []struct {
		reason              cluster.Reason
		request, head, body string
		want                wire.Outcome
	}{
		{cluster.NoLeader, "PUT /v1/kv/k", direct, "", wire.NotApplied},
		{cluster.NoLeader, "PUT /v1/kv/k", "HTTP/1.1\r\nHost: localhost:" + port, "", wire.NotApplied},
		{cluster.NoLeader, "PUT /v1/kv/k", proxied, "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k", direct + "\r\nX-Forwarded-For: 192.0.2.1", "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k", "HTTP/1.0\r\nHost: " + own, "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k", "HTTP/1.1\r\nHost: 127.0.0.1:1", "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k", "HTTP/1.1\r\nHost: kv.example:" + port, "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k", "HTTP/1.1\r\nHost: forgotten.example", "", wire.Unknown},
		{cluster.NoLeader, "PUT /v1/kv/k?wrong", proxied, "", wire.NotApplied},
		{cluster.Removed, "DELETE /v1/kv/k", proxied, "", wire.Unknown},
		{cluster.Overloaded, "POST /v1/acquire/k", direct, wait, wire.NotApplied},
		{cluster.Overloaded, "POST /v1/acquire/k", proxied, wait, wire.Unknown},
		{cluster.NoSuchMember, "DELETE /v1/cluster/members/n9", direct, "", wire.NotApplied},
		{cluster.NoSuchMember, "DELETE /v1/cluster/members/n9", proxied, "", wire.Unknown},
		{cluster.StorageLow, "PUT /v1/kv/k", proxied + "\r\nRequest-Id: second", "v", wire.NotApplied},
	} {
		fail(row.reason)
		answer := sendText(t, follower, fmt.Sprintf("%s %s\r\nContent-Length: %d\r\n\r\n%s", row.request, row.head, len(row.body), row.body))
		var p wire.Problem
		json.NewDecoder(answer.Body).Decode(&p)
		if p.Outcome != row.want || answer.Header.Get(wire.HeaderOutcome) != string(row.want) ||
			row.want == wire.Unknown && strings.Contains(p.Detail, "Nothing was") {
			t.Errorf("%s %q: %+v, want %s", row.request, row.head, p, row.want)
		}
	}
	leader.do("PUT", "/v1/kv/k", "v", "Request-Id: first", "Via: 1.1 x").is(504, wire.Unknown)
}

// sendText sends all of a request before it reads the answer.
func sendText(t *testing.T, h *house, request string) *http.Response {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(h.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := io.WriteString(conn, request); err != nil {
		t.Fatal(err)
	}
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// If this fails, a caller with a connection for each request gets a reset instead of its refusal.
func TestRefusedBodyIsRead(t *testing.T) {
	body := strings.NewReader(strings.Repeat("x", 1<<20))
	r, w := httptest.NewRequest("PUT", "/v1/kv/k", body), httptest.NewRecorder()
	r.Host, r.Close = "localhost", true
	if newSite(t).handler.ServeHTTP(w, r); w.Code != http.StatusRequestEntityTooLarge || body.Len() > 0 {
		t.Errorf("%d, with %d bytes unread", w.Code, body.Len())
	}
}

// If this fails, a proxy takes a node for dead because somebody waits there for a lock.
func TestWaitIsAnsweredInBetween(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.acquire("k", "holder")
		for prefer, want := range map[string]time.Duration{
			"respond-async, wait=5": 5 * time.Second, `Wait = "5"; x, other,RESPOND-ASYNC`: 5 * time.Second,
			"respond-async": 20 * time.Second, "respond-async, wait=soon": 20 * time.Second, "respond-async, wait=0": time.Second,
		} {
			a := s.do("POST", "/v1/acquire/k", `{"holder":"A","ttlMs":1000,"waitMs":60000}`, "Prefer: "+prefer, "Request-Id: a")
			equal(t, prefer, wire.Fate{
				Scope: "k", RequestID: "a", State: wire.RequestWaiting, Op: "acquire", Holder: "A", RemainingMs: (time.Minute - want).Milliseconds(),
			}, decode[wire.Fate](a.is(202, wire.Unknown)), "Read")
		}
		for _, prefer := range []string{"wait=5", "respond-async, wait=58"} {
			// The clock of the fake node stands still, so the wait ends only with the node's patience.
			s.do("POST", "/v1/acquire/k", `{"holder":"A","ttlMs":1000,"waitMs":60000}`, "Prefer: "+prefer).fails(wire.CodeOutcomeUnknown)
		}
	})
}
