//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// gate stands between a client and the nodes. Unlike harness.Proxy it understands HTTP, so it can
// pick out single requests, and show what the client sent.
type gate struct {
	t         *testing.T
	proxies   []*httptest.Server // one for each node
	transport http.Transport
	checker   *apicheck.Checker

	mu       sync.Mutex // guards the fields below
	nodes    []string
	faults   []fault
	requests []request
	released chan struct{} // closed and replaced by release
}

// fault is explained in the package comment.
type fault struct {
	Match, Do string
	Node      *int
	Times     int
	Bytes     int64
	Status    int
	Header    map[string]string
	Body      string
}

type request struct {
	Node   int               `json:"node"`
	Line   string            `json:"line"`
	Header map[string]string `json:"header"`
	Body   string            `json:"body"`
	Fault  string            `json:"fault"`
	Status int               `json:"status"`
}

func newGate(t *testing.T, nodes []string) *gate {
	g := &gate{t: t, nodes: nodes, checker: apicheck.New(t), released: make(chan struct{})}
	g.transport.DisableKeepAlives = true // or net/http might send a request again by itself
	g.mu.Lock()
	defer g.mu.Unlock()
	for node := range nodes {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !g.forward(node, w, r) {
				panic(http.ErrAbortHandler)
			}
		}))
		t.Cleanup(proxy.Close)
		g.proxies = append(g.proxies, proxy)
	}
	return g
}

// forward passes a request to a node, and the answer back. It returns false to break the connection.
func (g *gate) forward(node int, w http.ResponseWriter, r *http.Request) bool {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return false
	}
	index, f, awaitRelease := g.record(node, r, body)
	ctx := r.Context()
	switch f.Do {
	case "lose-request":
		return false
	case "answer":
		return f.respond(w, f.Status, strings.NewReader(f.Body))
	case "hold-request":
		awaitRelease()
		ctx = g.t.Context()
	case "drop-etag":
		r.Header.Del("If-None-Match")
	}
	g.mu.Lock()
	nodes := g.nodes
	g.mu.Unlock()
	out, err := http.NewRequestWithContext(ctx, r.Method, nodes[node%len(nodes)]+r.RequestURI, bytes.NewReader(body))
	if err != nil {
		return false
	}
	out.Header = r.Header
	out.Header.Del("Upgrade") // a gate carries no links
	answer, err := g.transport.RoundTrip(out)
	if err != nil {
		return false
	}
	g.checker.CheckOnClose(answer)
	defer answer.Body.Close()
	g.mu.Lock()
	g.requests[index].Status = answer.StatusCode
	g.mu.Unlock()

	maps.Copy(w.Header(), answer.Header)
	if leader := slices.Index(nodes, answer.Header.Get("Fencekv-Leader")); leader >= 0 {
		w.Header().Set("Fencekv-Leader", g.proxies[leader].URL)
	}
	switch f.Do {
	case "lose-answer":
		return false
	case "cut-answer":
		f.respond(w, answer.StatusCode, io.LimitReader(answer.Body, f.Bytes))
		return false
	case "hold-answer":
		awaitRelease()
	}
	return f.respond(w, answer.StatusCode, answer.Body)
}

// record notes a request and chooses its fault.
func (g *gate) record(node int, r *http.Request, body []byte) (index int, chosen fault, awaitRelease func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	line := r.Method + " " + r.RequestURI
	for i, f := range g.faults {
		if f.Times != 0 && strings.HasPrefix(line, f.Match) && (f.Node == nil || *f.Node == node) {
			g.faults[i].Times--
			chosen = f
			break
		}
	}
	header := map[string]string{}
	for name := range r.Header {
		header[name] = r.Header.Get(name)
	}
	g.requests = append(g.requests, request{Node: node, Line: line, Header: header, Body: string(body), Fault: chosen.Do})
	released := g.released
	return len(g.requests) - 1, chosen, func() {
		select {
		case <-released:
		case <-g.t.Context().Done():
		}
	}
}

func (g *gate) setFaults(faults []fault) {
	known := []string{"lose-request", "lose-answer", "cut-answer", "hold-request", "hold-answer", "answer", "drop-etag", "pass"}
	for i, f := range faults {
		if !slices.Contains(known, f.Do) {
			g.t.Errorf("the fault %q is none of %q", f.Do, known)
		}
		faults[i].Times = cmp.Or(f.Times, 1)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.faults = faults
}

func (g *gate) recorded() []request {
	g.mu.Lock()
	defer g.mu.Unlock()
	return append([]request{}, g.requests...)
}

func (g *gate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.released)
	g.released = make(chan struct{})
}

func (g *gate) reroute(nodes []string) {
	g.mu.Lock()
	g.nodes = nodes
	g.mu.Unlock()
	g.cut()
}

func (g *gate) cut() {
	for _, proxy := range g.proxies {
		proxy.CloseClientConnections()
	}
}

// respond sends an answer with the fault's headers, and reports whether it was complete.
func (f fault) respond(w http.ResponseWriter, status int, body io.Reader) bool {
	for name, value := range f.Header {
		w.Header().Set(name, value)
	}
	w.WriteHeader(status)
	_, err := io.Copy(flushing{w}, body)
	return err == nil
}

// flushing sends each write at once, so that the events of a watch don't wait in a buffer.
type flushing struct{ w http.ResponseWriter }

func (f flushing) Write(data []byte) (int, error) {
	n, err := f.w.Write(data)
	return n, cmp.Or(err, http.NewResponseController(f.w).Flush())
}
