package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ask sends a GET and returns its connection. Nothing of the answer is read yet.
func (m memory) ask(t *testing.T, target string) net.Conn {
	t.Helper()
	conn, err := m.dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: 127.0.0.1:8700\r\nAccept: %s\r\n\r\n", target, wire.TypeLines); err != nil {
		t.Fatal(err)
	}
	return conn
}

// If this fails, some callers that ask for lists or histories and never read them take
// all memory of a node.
func TestSlowReadersAreBounded(t *testing.T) {
	for name, test := range map[string]struct {
		target string
		bound  int64 // two answers fit
	}{
		"list":    {"/v1/kv?values=true&limit=1000", 1 << 20},
		"history": {"/v1/watch?after=0", 900 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, func(c *httpapi.Config) { c.MaxAnswers = test.bound })
				s.node.keep(2) // so a watch from the beginning reads the history
				for i := range 2000 {
					s.do("PUT", fmt.Sprintf("/v1/kv/k%04d", i), strings.Repeat("x", 200)).is(201, wire.Applied)
				}
				network := s.serve()
				slow := []net.Conn{network.ask(t, test.target), network.ask(t, test.target)}
				synctest.Wait()
				third := func() *http.Response {
					answer, err := http.ReadResponse(bufio.NewReader(network.ask(t, test.target)), nil)
					if err != nil {
						t.Fatal(err)
					}
					return answer
				}
				if answer := third(); answer.StatusCode != http.StatusServiceUnavailable {
					t.Errorf("beside two slow readers a third is answered %s", answer.Status)
				}
				s.do("GET", "/v1/kv?limit=10", "").is(200, "") // a short one takes no memory to speak of
				<-time.After(6 * time.Second)
				if answer := third(); answer.StatusCode != http.StatusOK {
					t.Errorf("long after the slow readers: %s", answer.Status)
				}
				for _, conn := range slow {
					if text, err := io.ReadAll(conn); err != nil || len(text) > 64<<10 {
						t.Errorf("a slow reader still gets %d bytes, %v", len(text), err)
					}
				}
			})
		})
	}
}

// If this fails, one principal that reads slowly keeps all others from reading long lists.
func TestSlowPrincipalIsBounded(t *testing.T) {
	g := newGuarded(t, func(c *httpapi.Config) { c.MaxAnswers = 1 << 20 })
	values := strings.Repeat("x", 150_000)
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{{Rights: everything}}}}})
	for _, key := range []string{"a", "b"} {
		g.as("ops", "PUT", "/v1/kv/"+key, values).is(201, wire.Applied)
	}
	read := func(who string) *answer { return g.as(who, "GET", "/v1/kv?values=true", "") }
	reading := make(chan struct{})
	unread := func() { // an answer of bill that stays in memory until the test ends
		w := &stuckWriter{ResponseRecorder: httptest.NewRecorder(), writing: make(chan struct{}), done: reading}
		r := httptest.NewRequest("GET", "/v1/kv?values=true", nil)
		r.Host = "localhost"
		r.Header.Set("Authorization", "Bearer "+g.secrets["bill"].Text)
		go g.handler.ServeHTTP(w, r)
		<-w.writing
	}
	defer close(reading)
	unread()
	if p := read("bill").is(429, "").fails(wire.CodeTooManyRequests); p.Limit != "answers" {
		t.Errorf("%+v", p)
	}
	// A refusal must be cheap, even if the first value would fit.
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 100 {
		read("bill").is(429, "")
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / 100; each > uint64(len(values)) {
		t.Errorf("each refused list allocates %d bytes", each)
	}
	g.as("bill", "GET", "/v1/kv", "").is(200, "")
	read("ops").is(200, "")
}

// stuckWriter is a caller that reads nothing until done is closed.
type stuckWriter struct {
	*httptest.ResponseRecorder
	once    sync.Once
	writing chan struct{} // closed when the answer has begun
	done    chan struct{}
}

func (w *stuckWriter) Write(b []byte) (int, error) {
	w.once.Do(func() { close(w.writing) })
	<-w.done
	return len(b), nil
}

// If this fails, callers with a slow connection get only a part of a long answer.
func TestSteadyReaderGetsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for i := range 10 {
			s.do("PUT", fmt.Sprint("/v1/kv/k", i), strings.Repeat("x", 100_000)).is(201, wire.Applied)
		}
		network := s.serve()
		for target, want := range map[string]int{"/v1/kv?values=true": 1_000_000, "/v1/kv/k1": 100_000} {
			answer, err := http.ReadResponse(bufio.NewReaderSize(network.ask(t, target), 32<<10), nil)
			if err != nil {
				t.Fatal(err)
			}
			got := 0
			for err == nil {
				var n int
				n, err = answer.Body.Read(make([]byte, 32<<10))
				got += n
				<-time.After(time.Second)
			}
			if err != io.EOF || got < want {
				t.Errorf("%s: %d bytes, then %v", target, got, err)
			}
		}
	})
}

// hangingUp is the context of a caller that hangs up after Err was called so many times.
type hangingUp struct {
	context.Context
	calls int
}

func (h *hangingUp) Err() error {
	if h.calls--; h.calls < 0 {
		return context.Canceled
	}
	return nil
}

// If this fails, a node goes on with long lists although their callers have hung up. That costs
// most where it finds nothing to send, such as among deleted keys.
func TestListEndsWithItsCaller(t *testing.T) {
	s := newSite(t)
	for i := range 500 {
		s.do("PUT", fmt.Sprint("/v1/kv/k", i), "x").is(201, wire.Applied)
		s.do("DELETE", fmt.Sprint("/v1/kv/k", i), "").is(200, wire.Applied)
	}
	caller := &hangingUp{t.Context(), 100}
	s.caller = caller
	s.do("GET", "/v1/kv", "").is(503, "")
	if caller.calls < -10 {
		t.Errorf("the list went on for %d keys", -caller.calls)
	}
}

// If this fails, a watcher with a long history can never resume.
func TestOneHistoryMayExceedTheLimit(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.MaxAnswers = 1 })
	s.node.keep(2)
	for i := range 500 {
		s.do("PUT", fmt.Sprint("/v1/kv/k", i), "x").is(201, wire.Applied)
	}
	s.do("HEAD", "/v1/watch?after=0", "").is(200, "")
}
