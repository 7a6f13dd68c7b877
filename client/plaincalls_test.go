package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, thousands of callers open a connection each, or keep a lock from being released.
func TestPlainCallsWaitForTheirTurn(t *testing.T) {
	const most = 256
	var arrived atomic.Int64
	full, free := make(chan struct{}), make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == wire.RouteKV+"/slow" {
			if arrived.Add(1) == most {
				close(full)
			}
			<-free
		}
		w.Header().Set(wire.HeaderNode, "n1")
		w.Header().Set(wire.HeaderETag, `"1"`)
		_, _ = w.Write([]byte(`{"leaseId": "l", "remainingMs": 60000}`))
	}))
	defer node.Close()
	c, err := client.New(client.Config{Endpoints: []string{node.URL}, PlainHTTP: true, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	lease, err := c.Lock(t.Context(), "job", client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	for range most + 20 {
		callers.Go(func() {
			if _, err := c.Get(t.Context(), "slow"); err != nil {
				t.Error(err)
			}
		})
	}
	<-full
	if err := lease.Release(t.Context()); err != nil {
		t.Errorf("release: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := c.Put(ctx, "k", nil); !is[*client.UnavailableError](err) {
		t.Errorf("a write that never got its turn: %v, want that it is not applied", err)
	}
	if n := arrived.Load(); n != most {
		t.Errorf("%d reads at once, want %d", n, most)
	}
	close(free)
	callers.Wait()
}

// If this fails, calls whose secret was replaced keep their turns while they wait for new ones.
func TestPlainCallsSurviveNewSecret(t *testing.T) {
	const callers = 256
	file := filepath.Join(t.TempDir(), "secret")
	save := func(secret string) {
		if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
			t.Error(err)
		}
	}
	save("old")
	var arrived atomic.Int64
	replaced := make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "n1")
		w.Header().Set(wire.HeaderETag, `"1"`)
		if r.Header.Get("Authorization") == "Bearer old" {
			if arrived.Add(1) == callers {
				save("newer")
				close(replaced)
			}
			<-replaced
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer node.Close()
	c, err := client.New(client.Config{Endpoints: []string{node.URL}, AuthTokenFile: file, PlainHTTP: true, Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			if _, err := c.Get(ctx, "k"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}
