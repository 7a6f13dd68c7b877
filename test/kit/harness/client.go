package harness

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/apicheck"
	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// Header is the headers of one request. Tests spell out the names, which are part of what they
// test.
type Header = rawclient.Header

// Answer is a complete answer.
type Answer = rawclient.Answer

// Decode returns the body of a 2xx answer as a T. It fails the test if the answer is another one,
// or if this build has sent a field that T does not have.
func Decode[T any](t testing.TB, a Answer) T {
	t.Helper()
	var into T
	if a.Status/100 != 2 {
		t.Fatalf("want success, got %s", a)
	}
	d := json.NewDecoder(strings.NewReader(string(a.Body)))
	if !a.OfOtherBuild {
		d.DisallowUnknownFields()
	}
	if err := d.Decode(&into); err != nil {
		t.Fatalf("decode %s: %v", a, err)
	}
	return into
}

// Client sends requests to one address: that of a node, or that of its proxy.
type Client struct {
	rawclient.Client
	checker *apicheck.Checker
}

// NewClient returns a client for a base URL.
func NewClient(t testing.TB, base string) Client {
	return Client{rawclient.New(base, Patience), apicheck.New(t)}
}

// Do is rawclient.Client.Do. An answer that differs from the OpenAPI description fails the test.
func (c Client) Do(ctx context.Context, method, path string, header Header, body any) (Answer, error) {
	a, err := c.Client.Do(ctx, method, path, header, body)
	if err == nil && c.checker != nil {
		c.checker.Check(a.Request, apicheck.Answer{Status: a.Status, Header: a.Header, Body: a.Body})
	}
	a.OfOtherBuild = c.checker == nil
	return a, err
}

// Unchecked returns a client for routes that only another build has, and the description does not.
func (c Client) Unchecked() Client { return Client{Client: c.Client} }

// Try is Do with Patience as its timeout.
func (c Client) Try(method, path string, header Header, body any) (Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	return c.Do(ctx, method, path, header, body)
}

// Send sends a request, and fails the test if there is no answer. On a busy machine the leader can
// change at any time, so Send does what a client does and sends the request again:
//
//   - after a 503, for example because there is no leader
//   - with the same request ID after a 504, so that it takes effect only once
func (c Client) Send(t testing.TB, method, path string, header Header, body any) (a Answer) {
	t.Helper()
	Await(t, "a decision on "+method+" "+path, func() bool {
		var err error
		if a, err = c.Try(method, path, header, body); err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
		id := a.Header.Get(wire.HeaderIdempotencyKey)
		if a.Status != http.StatusGatewayTimeout || id == "" {
			return a.Status != http.StatusServiceUnavailable
		}
		// A seal names another request in its answer, and needs no ID.
		if header[wire.HeaderRequestID] == "" && header[wire.HeaderIdempotencyKey] == "" && !strings.HasPrefix(path, wire.RouteSeal) {
			header = header.With(wire.HeaderRequestID, id)
		}
		return false
	})
	return a
}

// KV returns the path of a key.
func KV(key string) string { return "/v1/kv/" + wire.KeyPath(key) }

// Put writes a value.
func (c Client) Put(t testing.TB, key, value string, header Header) Answer {
	t.Helper()
	return c.Send(t, "PUT", KV(key), header, value)
}

// Get reads a key's value.
func (c Client) Get(t testing.TB, key string) Answer {
	t.Helper()
	return c.Send(t, "GET", KV(key), nil, nil)
}

// Acquire asks for a lock.
func (c Client) Acquire(t testing.TB, resource string, header Header, want wire.Acquire) Answer {
	t.Helper()
	return c.Send(t, "POST", "/v1/acquire/"+wire.KeyPath(resource), header, want)
}

// Release gives a lease up.
func (c Client) Release(t testing.TB, resource string, header Header, lease string) Answer {
	t.Helper()
	return c.Send(t, "POST", "/v1/release/"+wire.KeyPath(resource), header, wire.Release{LeaseID: lease})
}

// Entry reads the description of a key, with its history.
func (c Client) Entry(t testing.TB, key string) wire.Entry {
	t.Helper()
	return Decode[wire.Entry](t, c.Send(t, "GET", KV(key)+"?meta", nil, nil))
}

// Status reads what one node knows by itself.
func (c Client) Status(t testing.TB) wire.Status {
	t.Helper()
	return Decode[wire.Status](t, c.Send(t, "GET", "/v1/status", nil, nil))
}

// Metrics returns the node's own metrics, by their names and labels without the prefix fencekv_.
func (c Client) Metrics(t testing.TB) map[string]float64 {
	t.Helper()
	values := map[string]float64{}
	for line := range strings.Lines(string(c.Send(t, "GET", "/metrics", nil, nil).Body)) {
		if line, ours := strings.CutPrefix(strings.TrimSpace(line), "fencekv_"); ours {
			space := strings.LastIndexByte(line, ' ')
			value, err := strconv.ParseFloat(line[space+1:], 64)
			if err != nil {
				t.Fatal(err)
			}
			values[line[:space]] = value
		}
	}
	return values
}

// Role returns the node's role in Raft, or an empty string if the node does not answer.
func (c Client) Role() string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	var status wire.Status
	a, err := c.Do(ctx, "GET", "/v1/status", nil, nil)
	if err != nil || json.Unmarshal(a.Body, &status) != nil {
		return ""
	}
	return status.Role
}
