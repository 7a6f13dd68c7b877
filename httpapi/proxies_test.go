package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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
			`W/"7"`: 200, `"7","8"`: 200, `"1-gzip"`: 200, `"01"`: 200, `""`: 200, "": 200,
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

// If this fails, a caller with a connection for each request gets a reset instead of its refusal.
func TestRefusedBodyIsRead(t *testing.T) {
	body := strings.NewReader(strings.Repeat("x", 1<<20))
	r, w := httptest.NewRequest("PUT", "/v1/kv/k", body), httptest.NewRecorder()
	r.Host, r.Close = "localhost", true
	if newSite(t).handler.ServeHTTP(w, r); w.Code != http.StatusRequestEntityTooLarge || body.Len() > 0 {
		t.Errorf("%d, with %d bytes unread", w.Code, body.Len())
	}
}
