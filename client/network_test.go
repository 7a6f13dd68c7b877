package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// network is a fake transport for the client under test. Each host is a function that plays a node.
// Other hosts refuse connections. The network records what the client sent.
type network struct {
	mu        sync.Mutex
	nodes     map[string]node
	mutations []mutation
}

// node answers a request, or returns the error with which the connection fails.
type node func(r *http.Request) (*http.Response, error)

// mutation is a recorded request that is not a GET.
type mutation struct {
	host   string
	path   string
	header http.Header
	body   string
	at     time.Time
}

// RoundTrip records the request and lets the node of its host answer it.
func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	play := n.nodes[r.URL.Host]
	if play != nil && r.Method != http.MethodGet {
		n.mutations = append(n.mutations, mutation{r.URL.Host, r.URL.Path, r.Header.Clone(), string(body), time.Now()})
	}
	n.mu.Unlock()
	if play == nil {
		if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
			trace.GetConn(r.URL.Host)
		}
		return nil, errors.New("connection refused")
	}
	return play(r)
}

// mutationsTo returns the recorded requests whose paths begin with prefix.
func (n *network) mutationsTo(prefix string) []mutation {
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []mutation
	for _, s := range n.mutations {
		if strings.HasPrefix(s.path, prefix) {
			found = append(found, s)
		}
	}
	return found
}

// set replaces the node of a host. Nil makes the host refuse connections.
func (n *network) set(host string, play node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[host] = play
}

// newClient returns a client that uses n. Its endpoints are the given hosts, or n1 if there are
// none.
func (n *network) newClient(t *testing.T, hosts ...string) *client.Client {
	t.Helper()
	cfg := client.Config{Transport: n}
	for _, host := range append(hosts, "n1")[:max(1, len(hosts))] {
		cfg.Endpoints = append(cfg.Endpoints, "http://"+host)
	}
	c, err := connect(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// answer returns a node's response with body as JSON. Header lines have the form "Name: value".
func answer(status int, body any, header ...string) *http.Response {
	text, err := json.Marshal(body)
	if err != nil {
		panic(err) // a mistake in the test
	}
	r := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(text))}
	r.Header.Set("Content-Type", wire.TypeJSON)
	r.Header.Set(wire.HeaderNode, "n1")
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	return r
}

// problem returns a node's response with the given code and facts.
func problem(code wire.Code, facts wire.Facts) *http.Response {
	info, _ := wire.Lookup(code)
	outcome := wire.NotApplied
	if code == wire.CodeOutcomeUnknown {
		outcome = wire.Unknown
	}
	return answer(info.Status, wire.Problem{
		Code: code, Title: info.Title, Status: info.Status, Outcome: outcome, Facts: facts,
	}, "Content-Type: "+wire.TypeProblem)
}

// script returns a node that answers each write according to the next line. It repeats the last
// line. A line is the code of a problem, or one of these:
//
//	ok        the write succeeds
//	cut       the connection breaks before the answer
//	redirect  another server redirects the client
//	portal    another server answers with 200, like a login page does
//
// The node always answers when the client asks for its status.
func script(lines ...string) node {
	var mu sync.Mutex
	return func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodGet {
			return answer(http.StatusOK, wire.Status{Revision: 41}), nil
		}
		mu.Lock()
		line := lines[0]
		if len(lines) > 1 {
			lines = lines[1:]
		}
		mu.Unlock()
		switch line {
		case "ok":
			return answer(http.StatusOK, wire.Written{Key: "k", Version: 1}, wire.HeaderRevision+": 42"), nil
		case "cut":
			return nil, io.ErrUnexpectedEOF
		case "redirect":
			return answer(http.StatusTemporaryRedirect, "", wire.HeaderNode+": ", "Location: http://n1/elsewhere"), nil
		case "portal":
			return answer(http.StatusOK, wire.Written{}, wire.HeaderNode+": "), nil
		}
		return problem(wire.Code(line), wire.Facts{Resource: "k", Token: 1, MaxToken: 2}), nil
	}
}

// waitMs returns how long an acquire asked to wait.
func (m mutation) waitMs(t *testing.T) int64 {
	t.Helper()
	var acquire wire.Acquire
	if err := json.Unmarshal([]byte(m.body), &acquire); err != nil {
		t.Fatal(err)
	}
	return acquire.WaitMs
}
