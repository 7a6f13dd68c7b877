package client_test

import (
	"context"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/proxy"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// holdDuring takes a lock and registers a key. Both must last while eight goroutines repeat work.
func holdDuring(t *testing.T, cluster *bubble.Cluster, c *client.Client, work func(context.Context)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lease, err := c.Lock(ctx, "job", client.LockOptions{TTL: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	r, err := c.Register("servers/a", nil, client.RegisterOptions{TTL: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	<-time.After(time.Second)
	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			for ctx.Err() == nil {
				work(ctx)
				<-time.After(time.Millisecond)
			}
		})
	}
	<-time.After(20 * time.Second)
	if err := context.Cause(lease.Context()); err != nil {
		t.Error(err)
	}
	if e, err := cluster.Client().Get(ctx, "servers/a"); err != nil || e.Version != 1 {
		t.Errorf("the registration has not lasted: %+v, %v", e, err)
	}
	cancel()
	workers.Wait()
}

// If this fails, a program loses its locks because it moves large values over a thin line.
func TestRenewalsPassLargeValues(t *testing.T) {
	for _, direction := range []string{"up", "down"} {
		t.Run(direction, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, value := bubble.Start(t, 1), make([]byte, 6<<10) // more would block a write under a mutex, and stop the clock
				c := cluster.Connect(client.Config{Timeout: 5 * time.Minute})
				if _, err := c.Put(t.Context(), "large", value); err != nil {
					t.Fatal(err)
				}
				cluster.Net.SetLink(bubble.Clients, "n1", sim.Link{Rate: 8 << 10})
				cluster.Net.SetLink("n1", bubble.Clients, sim.Link{Rate: 8 << 10})
				holdDuring(t, cluster, c, func(ctx context.Context) {
					if direction == "up" {
						c.Put(ctx, "large", value)
					} else {
						c.Get(ctx, "large")
					}
				})
			})
		})
	}
}

// If this fails, a program loses its locks when its watches have taken all connections that it can get.
func TestRenewalsWithoutNewConnections(t *testing.T) {
	for name, test := range map[string]struct {
		plain bool
		files int64
	}{"plain HTTP": {true, 4}, "one link": {false, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := bubble.Start(t, 1)
				var files atomic.Int64
				c, err := connect(t, client.Config{Endpoints: cluster.Endpoints(), PlainHTTP: test.plain, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
					if files.Add(1) > test.files {
						return nil, errors.New("too many open files")
					}
					return cluster.Dial(ctx, network, address)
				}})
				if err != nil {
					t.Fatal(err)
				}
				holdDuring(t, cluster, c, func(ctx context.Context) {
					for range c.Watch(ctx, "app/", 0) {
					}
				})
			})
		})
	}
}

// If this fails, renewals wait behind the other streams of an HTTP/2 connection.
func TestRenewalsOverHTTP2(t *testing.T) {
	forward := proxy.HTTP(clienttest.New(t).URL)
	var acquiredOver sync.Map
	front := httptest.NewUnstartedServer(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
			acquiredOver.Store(r.RemoteAddr, true)
		}
		if _, shared := acquiredOver.Load(r.RemoteAddr); strings.HasPrefix(r.URL.Path, wire.RouteRenew) && (shared || r.ProtoMajor != 2) {
			t.Errorf("%s came over %s, on the connection of the acquire: %t", r.URL.Path, r.Proto, shared)
		}
		forward.ServeHTTP(w, r)
	})))
	front.EnableHTTP2 = true
	front.StartTLS()
	defer front.Close()
	files := client.TLSFiles{CA: filepath.Join(t.TempDir(), "ca.pem")}
	written := os.WriteFile(files.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600)
	ours, err := client.NewTransport(files)
	if err := errors.Join(written, err); err != nil {
		t.Fatal(err)
	}
	for name, cfg := range map[string]client.Config{
		"links-blocked": {TLS: files},
		"plain":         {TLS: files, PlainHTTP: true},
		"wrapped":       {Transport: struct{ http.RoundTripper }{ours}},
		"foreign":       {Transport: front.Client().Transport},
	} {
		cfg.Endpoints = []string{front.URL}
		c, err := connect(t, cfg)
		if err != nil {
			t.Fatal(err)
		}
		lease, err := c.Lock(t.Context(), name, client.LockOptions{})
		if err == nil {
			_, err = c.Renew(t.Context(), name, lease.Granted().LeaseID, 0)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
