package httpapi_test

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// site is a handler on a fake node.
type site struct {
	t       *testing.T
	node    *fakeNode
	handler checkedHandler
	caller  context.Context // of the requests of do; nil for one that stays
	tls     *tls.ConnectionState
	network memory // for connect in a synctest bubble; nil for TCP
}

func newSite(t *testing.T, change ...func(*httpapi.Config)) *site {
	t.Helper()
	node := newFakeNode("n1", "http://n1.example:8700")
	cfg := httpapi.Config{Node: node, MaxFailures: math.MaxInt64}
	for _, one := range change {
		one(&cfg)
	}
	handler := newHandler(t, cfg)
	t.Cleanup(handler.Close)
	t.Cleanup(handler.Drain)
	awaitFirstRead(t, handler, node)
	return &site{t: t, node: node, handler: handler}
}

// checkedHandler compares each of its answers with the OpenAPI description.
type checkedHandler struct {
	*httpapi.Handler
	checker *apicheck.Checker
}

func newHandler(t *testing.T, cfg httpapi.Config) checkedHandler {
	t.Helper()
	handler, err := httpapi.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return checkedHandler{handler, apicheck.New(t)}
}

func (h checkedHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.checker.Serve(h.Handler, w, r)
}

// awaitFirstRead waits until the handler has caught up, or its node has failed to read.
func awaitFirstRead(t *testing.T, h checkedHandler, node *fakeNode) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !h.CaughtUp() && !node.readFailed.Load(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the handler does not read from its node")
		}
	}
}

// answer is the answer to a request.
type answer struct {
	t      *testing.T
	what   string
	status int
	header http.Header
	body   string
}

// do sends a request; headers are "Name: value" lines.
func (s *site) do(method, target, body string, headers ...string) *answer {
	s.t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Host, r.TLS = "127.0.0.1:8700", s.tls
	if s.caller != nil {
		r = r.WithContext(s.caller)
	}
	for _, line := range headers {
		name, text, _ := strings.Cut(line, ": ")
		if name == "Host" {
			r.Host = text
			continue
		}
		r.Header.Add(name, text)
	}
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, r)
	a := &answer{t: s.t, what: method + " " + target, status: w.Code, header: w.Result().Header, body: w.Body.String()}
	a.check(method, target)
	return a
}

// connect sends a GET over a real connection, for an answer that takes its time.
func (s *site) connect(ctx context.Context, target string, headers ...string) *http.Response {
	s.t.Helper()
	url, transport := "http://localhost", &http.Transport{DialContext: s.network.dial}
	if s.network == nil {
		server := httptest.NewServer(s.handler)
		s.t.Cleanup(server.Close)
		url, transport.DialContext = server.URL, nil
	}
	s.t.Cleanup(transport.CloseIdleConnections)
	r, err := http.NewRequestWithContext(ctx, "GET", url+target, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, line := range headers {
		name, text, _ := strings.Cut(line, ": ")
		r.Header.Set(name, text)
	}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// check checks what must be true for every answer.
func (a *answer) check(method, target string) {
	a.t.Helper()
	if a.header.Get(wire.HeaderNode) == "" || a.header.Get("Cache-Control") != "no-store, no-transform" {
		a.t.Errorf("%s: headers %v", a.what, a.header)
	}
	embeddable := method != "PUT" && method != "DELETE"
	if policy := a.header.Get("Cross-Origin-Resource-Policy"); embeddable != (policy == "same-origin") {
		a.t.Errorf("%s: Cross-Origin-Resource-Policy %q", a.what, policy)
	}
	mutation := method == "PUT" || method == "POST" || method == "DELETE" || method == "LOCK" || method == "UNLOCK"
	outcome := wire.Outcome(a.header.Get(wire.HeaderOutcome))
	if mutation == (outcome == "") {
		a.t.Errorf("%s: outcome %q", a.what, outcome)
	}
	if a.status/100 == 3 && (mutation || a.status != http.StatusNotModified && target != "/ui") {
		a.t.Errorf("%s: answered %d", a.what, a.status)
	}
	for name, values := range a.header {
		if len(values) != 1 && name != "Vary" {
			a.t.Errorf("%s: %s stands %d times", a.what, name, len(values))
		}
	}
	if a.status < 400 || method == "HEAD" || method == "LOCK" && a.status == http.StatusLocked {
		return
	}
	p := a.problem()
	info, known := wire.Lookup(p.Code)
	if !known || p.Detail == "" || p.Node == "" {
		a.t.Errorf("%s: the problem is incomplete: %+v", a.what, p)
	}
	want := wire.Problem{Type: wire.RouteProblems + string(p.Code), Title: info.Title, Status: info.Status, Code: p.Code, Outcome: wire.NotApplied}
	want.Replayed = a.header.Get(wire.HeaderReplayed) == "true"
	stoppedHalfway := strings.HasPrefix(p.Detail, "a part of the tree is rolled back")
	if p.Code == wire.CodeOutcomeUnknown || mutation && p.Horizon != 0 || stoppedHalfway {
		want.Outcome = wire.Unknown
	} else if p.Applied != nil {
		want.Outcome = wire.Applied
	}
	equal(a.t, a.what, want, p, "Detail", "Field", "Facts", "Node")
	if p.Status != a.status {
		a.t.Errorf("%s: status %d, and %d in the body", a.what, a.status, p.Status)
	}
	if mutation && outcome != p.Outcome && outcome != wire.Refused {
		a.t.Errorf("%s: outcome %q in the header, %q in the body", a.what, outcome, p.Outcome)
	}
}

func (a *answer) problem() wire.Problem {
	a.t.Helper()
	if got := a.header.Get("Content-Type"); got != wire.TypeProblem {
		a.t.Fatalf("%s: %d %s: %s", a.what, a.status, got, a.body)
	}
	return decode[wire.Problem](a)
}

// decode reads a JSON body. It must not have fields that T doesn't have.
func decode[T any](a *answer) T {
	a.t.Helper()
	var v T
	d := json.NewDecoder(strings.NewReader(a.body))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil {
		a.t.Fatalf("%s: %d %q: %v", a.what, a.status, a.body, err)
	}
	if _, err := d.Token(); err != io.EOF {
		a.t.Fatalf("%s: trailing %q", a.what, a.body)
	}
	return v
}

// equal shows where got differs from want, apart from the ignored fields.
func equal[T any](t *testing.T, what string, want, got T, ignored ...string) {
	t.Helper()
	var options cmp.Options
	if len(ignored) > 0 {
		options = append(options, cmpopts.IgnoreFields(*new(T), ignored...))
	}
	if diff := cmp.Diff(want, got, options); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// is asserts status and outcome.
func (a *answer) is(status int, outcome wire.Outcome) *answer {
	a.t.Helper()
	if got := a.header.Get(wire.HeaderOutcome); a.status != status || got != string(outcome) {
		a.t.Fatalf("%s: %d %q, want %d %q: %s", a.what, a.status, got, status, outcome, a.body)
	}
	return a
}

// fails asserts a problem's code.
func (a *answer) fails(code wire.Code) wire.Problem {
	a.t.Helper()
	p := a.problem()
	if p.Code != code {
		a.t.Fatalf("%s: %s, want %s", a.what, a.body, code)
	}
	return p
}

// has asserts a header.
func (a *answer) has(name, want string) *answer {
	a.t.Helper()
	if got := a.header.Get(name); got != want {
		a.t.Errorf("%s: %s is %q, want %q", a.what, name, got, want)
	}
	return a
}

func base64Of(b []byte) string { return base64.StdEncoding.EncodeToString(b) }

// awaitWatchers waits until there are so many watches and long polls.
func (s *site) awaitWatchers(count int) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); s.handler.Watchers() != count; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("%d watch", s.handler.Watchers())
		}
	}
}

// acquire takes a lock.
func (s *site) acquire(resource, holder string, more ...string) wire.Granted {
	s.t.Helper()
	body := `{"holder":"` + holder + `","ttlMs":10000` + strings.Join(more, "") + `}`
	return decode[wire.Granted](s.do("POST", "/v1/acquire/"+resource, body).is(201, wire.Applied))
}
