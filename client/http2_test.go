package client_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a burst of calls costs a TLS handshake each, although three connections carry all of them.
func TestBurstOpensFewConnections(t *testing.T) {
	const callers = 250
	var arrived, opened atomic.Int64
	all := make(chan struct{})
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == wire.RouteKV+"/slow" {
			if arrived.Add(1) == callers {
				close(all)
			}
			<-all
		}
		w.Header().Set(wire.HeaderNode, "n1")
		w.Header().Set(wire.HeaderETag, `"1"`)
	}))
	node.EnableHTTP2, node.Config.HTTP2 = true, &http.HTTP2Config{MaxConcurrentStreams: 100}
	node.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	node.StartTLS()
	defer node.Close()
	c, err := client.New(client.Config{Endpoints: []string{node.URL}, Transport: node.Client().Transport, Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	get := func(key string) {
		if _, err := c.Get(t.Context(), key); err != nil {
			t.Error(err)
		}
	}
	get("first")
	var burst sync.WaitGroup
	for range callers {
		burst.Go(func() { get("slow") })
	}
	burst.Wait()
	if n := opened.Load(); n > callers/5 {
		t.Errorf("%d connections", n)
	}
}
