package httpapi_test

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// connFrom is a connection from an address.
type connFrom struct {
	net.Conn
	address string
}

func (c connFrom) RemoteAddr() net.Addr {
	address, _ := net.ResolveTCPAddr("tcp", c.address)
	return address
}

// hold sends a hundred requests over HTTP/2 and lets the node send no part of a body. Those that are not
// GET announce a body, but it never comes.
func (m memory) hold(t *testing.T, from, method, path, secret string) {
	t.Helper()
	ours, theirs := net.Pipe()
	m <- connFrom{theirs, from}
	t.Cleanup(func() { ours.Close() })
	go io.Copy(io.Discard, ours)
	frame := func(kind, flags byte, stream int, payload string) []byte {
		header := binary.BigEndian.AppendUint32([]byte{0, 0, byte(len(payload)), kind, flags}, uint32(stream))
		return append(header, payload...)
	}
	const settings, headers, endStream, endHeaders = 4, 1, 1, 4
	literal := func(name, value string) string { return name + string(rune(len(value))) + value }
	request, flags := "\x83\x86", byte(endHeaders) // POST, http
	if method == "GET" {
		request, flags = "\x82\x86", endHeaders|endStream
	}
	request += literal("\x04", path) + literal("\x01", "127.0.0.1")
	if secret != "" {
		request += literal("\x0f\x08", "Bearer "+secret) // Authorization
	}
	text := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(settings, 0, 0, "\x00\x04\x00\x00\x00\x00")...) // INITIAL_WINDOW_SIZE 0
	for i := range 100 {
		text = append(text, frame(headers, flags, 2*i+1, request)...)
	}
	if _, err := ours.Write(text); err != nil {
		t.Fatal(err)
	}
}

// inFlight returns how many requests the node handles, apart from this one.
func (g *guarded) inFlight() string {
	g.t.Helper()
	_, rest, _ := strings.Cut(g.as("ops", "GET", "/metrics", "").is(200, "").body, "\nfencekv_http_requests_in_flight ")
	count, _, _ := strings.Cut(rest, "\n")
	return count
}

// If this fails, somebody without a credential can keep everybody from using a node: with requests that
// never end, or with answers that he doesn't read.
func TestStrangersLeavePlaces(t *testing.T) {
	for _, request := range []string{"GET /problems/", "GET /healthz", "GET /v1/kv/k", "GET /nothing", "POST /healthz", "POST /v1/cluster/members"} {
		t.Run(request, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGuarded(t, func(c *httpapi.Config) { c.MaxRequests = 200 })
				network := g.serve()
				method, path, _ := strings.Cut(request, " ")
				for range 3 {
					network.hold(t, "192.0.2.9:1", method, path, "")
					synctest.Wait() // all at once would fill the node for a moment, and some would get no place
				}
				equal(t, "requests while one address holds what it can", "101", g.inFlight())
				g.as("ops", "GET", "/v1/kv", "").is(200, "")
				network.hold(t, "192.0.2.10:1", "GET", "/healthz", "")
				time.Sleep(11 * time.Second)
				equal(t, "requests later", "1", g.inFlight())
			})
		})
	}
}

// If this fails, a principal that doesn't read its answers uses memory that no limit counts.
func TestUnreadAnswersCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
			{Name: "bill", Grants: []fsm.Grant{{Rights: everything}}, Limits: fsm.PrincipalLimits{InFlight: 100, Watches: 100}},
		}})
		g.as("ops", "PUT", "/v1/kv/k", "v").is(201, wire.Applied)
		network := g.serve()
		network.hold(t, "192.0.2.9:1", "GET", "/v1/kv/k", g.secrets["bill"].Text)
		synctest.Wait()
		g.as("bill", "GET", "/v1/kv/k", "").is(429, "")
		g.as("ops", "GET", "/v1/kv/k", "").is(200, "")
		time.Sleep(6 * time.Second)
		g.as("bill", "GET", "/v1/kv/k", "").is(200, "")
	})
}

// If this fails, one principal can keep all others from writing, with long bodies that it doesn't finish.
func TestLongBodiesAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t, func(c *httpapi.Config) { c.MaxBodies = 48 << 20 })
		part := make([]byte, 5<<20)
		var refused atomic.Int64
		for range 12 {
			body, sender := io.Pipe()
			t.Cleanup(func() { sender.Close() })
			r := httptest.NewRequest("POST", "/v1/txn", body)
			r.Host, r.ContentLength = "localhost", 12<<20
			r.Header.Set("Authorization", "Bearer "+g.secrets["bill"].Text)
			go func() {
				w := httptest.NewRecorder()
				g.handler.ServeHTTP(w, r)
				if body.Close(); w.Code == http.StatusTooManyRequests {
					refused.Add(1)
				}
			}()
			sender.Write(part)
			synctest.Wait()
		}
		g.as("ops", "PUT", "/v1/kv/k", strings.Repeat("x", 200<<10)).is(201, wire.Applied)
		time.Sleep(time.Minute)
		if got := refused.Load(); got != 11 {
			t.Errorf("%d of 12 long bodies are refused, want all but one", got)
		}
	})
}
