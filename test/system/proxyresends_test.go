//go:build linux

package system

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// resendingProxy returns the URL of a proxy that makes a copy of the first put or acquire. It calls first with
// a function that delivers the copy, and then passes the request on. Like HAProxy, it adds no header to
// answers. If secret is not empty, all requests get it.
func resendingProxy(t *testing.T, node *harness.Node, secret string, first func(deliver func())) string {
	forward := proxy.HTTP(node.URL)
	var once sync.Once
	server := httptest.NewServer(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if secret != "" {
			r.Header.Set("Authorization", "Bearer "+secret)
		}
		if r.Method == http.MethodPut || strings.HasPrefix(r.URL.Path, wire.RouteAcquire) || r.URL.Path == wire.RouteBatch {
			once.Do(func() {
				body, _ := io.ReadAll(r.Body)
				copied := r.Clone(t.Context())
				r.Body, copied.Body = io.NopCloser(bytes.NewReader(body)), io.NopCloser(bytes.NewReader(body))
				first(func() { forward.ServeHTTP(httptest.NewRecorder(), copied) })
			})
		}
		forward.ServeHTTP(w, r)
	})))
	t.Cleanup(server.Close)
	return server.URL
}

// forEachClient runs a subtest for each of our clients, all at once.
func forEachClient(t *testing.T, story func(t *testing.T, name string)) {
	needPrograms(t, "python3", "node")
	var all sync.WaitGroup
	for _, name := range ourClients {
		all.Go(func() { t.Run(name, func(t *testing.T) { story(t, name) }) })
	}
	all.Wait()
}

// If this fails, a write takes effect after its caller was told that it was refused, because a proxy has sent
// a first copy that arrives late. Or an ordinary refusal behind a proxy becomes an unknown outcome.
func TestFirstCopyArrivesLast(t *testing.T) {
	t.Parallel()
	node := harness.Start(t, 1).Nodes[0]
	// check lets call be refused, ends the reason for that, and delivers the first copy.
	check := func(t *testing.T, want wire.Code, call func(url string) string, endReason func()) {
		t.Helper()
		late := make(chan func(), 1)
		if verdict := call(resendingProxy(t, node, "", func(deliver func()) { late <- deliver })); verdict != string(want) {
			t.Fatalf("got %s, want %s", verdict, want)
		}
		endReason()
		(<-late)()
	}
	checkPut := func(t *testing.T, key string, put func(url string) string) {
		t.Helper()
		node.Put(t, "_schema/"+key, `{"type":"integer"}`, nil)
		check(t, wire.CodeSchemaViolation, put, func() { node.Send(t, "DELETE", harness.KV("_schema/"+key), nil, nil) })
		if a := node.Get(t, key); a.Status != http.StatusNotFound {
			t.Errorf("the refused write took effect: %s", a)
		}
	}
	forEachClient(t, func(t *testing.T, name string) {
		key := name + "/a b%"
		checkPut(t, key, func(url string) string { return callWith(t, name, url, "put", key, harness.Patience) })

		holder := wire.Acquire{Holder: "holder", TTLMs: 600_000}
		held := harness.Decode[wire.Granted](t, node.Acquire(t, key, nil, holder))
		lock := func(url string) string { return callWith(t, name, url, "lock", key, 0) }
		check(t, wire.CodeLockHeld, lock, func() { node.Release(t, key, nil, held.LeaseID) })
		if a := node.Acquire(t, key, nil, holder); a.Status != http.StatusCreated {
			t.Errorf("the refused acquire took effect: %s", a)
		}
	})
	checkPut(t, "batch", func(url string) string {
		results, err := dial(t, url).Batch(t.Context(), []client.Op{client.PutOp("batch", []byte("v"), client.Condition{})})
		if err != nil {
			return err.Error()
		}
		return verdictOf(results[0].Err)
	})
}

// If this fails, a caller hears "not applied" about a write that took effect, because it lost its right or its
// secret before the proxy sent the write again. Or those who never had one get no clear refusal.
func TestAccessEndsBetweenCopies(t *testing.T) {
	t.Parallel()
	node := harness.StartProtected(t, 1).Nodes[0]
	change := func(t *testing.T, change wire.AccessChange) {
		if a := node.Send(t, "POST", wire.RouteAccess, nil, change); a.Status != http.StatusOK {
			t.Error(a)
		}
	}
	var alone sync.Mutex // after a change for anybody, the node doubts a wrong secret
	forEachClient(t, func(t *testing.T, name string) {
		alone.Lock()
		defer alone.Unlock()
		secret := wire.NewSecret()
		withRights := func(rights ...string) []wire.Principal {
			return []wire.Principal{{Name: name, Grants: []wire.Grant{{Prefix: name + "/", Rights: rights}}}}
		}
		for code, revoke := range map[wire.Code]wire.AccessChange{
			wire.CodeForbidden:       {Principals: withRights("read")},
			wire.CodeUnauthenticated: {RemoveCredentials: []string{secret.ID}},
		} {
			change(t, wire.AccessChange{
				Principals: withRights("read", "write"), Credentials: []wire.Credential{{ID: secret.ID, Principal: name, Sum: secret.Sum[:]}},
			})
			url, key := resendingProxy(t, node, secret.Text, func(deliver func()) { deliver(); change(t, revoke) }), name+"/"+string(code)
			if verdict := callWith(t, name, url, "put", key, harness.Patience); verdict != string(wire.Unknown) || node.Get(t, key).Status != http.StatusOK {
				t.Errorf("%s between two copies: %s, and the key is %s", code, verdict, node.Get(t, key))
			}
			if verdict := callWith(t, name, url, "put", key, harness.Patience); verdict != string(code) {
				t.Errorf("afterwards: %s, want %s", verdict, code)
			}
		}
	})
}

// If this fails, one broken connection makes a wait end with an unknown outcome, although somebody else
// plainly has the lock.
func TestWaitEndsWithLockHeldAfterLostTry(t *testing.T) {
	t.Parallel()
	node := harness.Start(t, 1).Nodes[0]
	node.Acquire(t, "busy", nil, wire.Acquire{Holder: "holder", TTLMs: 600_000})
	forEachClient(t, func(t *testing.T, name string) {
		var lost atomic.Bool
		url := resendingProxy(t, node, "", func(func()) {
			lost.Store(true)
			panic(http.ErrAbortHandler)
		})
		if verdict := callWith(t, name, url, "lock", "busy", 100*time.Millisecond); verdict != string(wire.CodeLockHeld) || !lost.Load() {
			t.Errorf("got %s, and a try was lost: %t", verdict, lost.Load())
		}
	})
}
