package client_test

import (
	"bytes"
	"context"
	"errors"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, programs can't work behind a proxy, nobody learns why they are slow, or a custom
// transport misses calls.
func TestProxies(t *testing.T) {
	forward := proxy.HTTP(clienttest.New(t).URL)
	defer log.SetOutput(log.Writer())
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelDebug))
	for name, test := range map[string]struct {
		upgrade       http.HandlerFunc
		transport     http.RoundTripper
		plain, logged bool
	}{
		"passes":  {upgrade: forward.ServeHTTP},
		"refuses": {upgrade: http.NotFound, plain: true, logged: true},
		"strips": {upgrade: func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Connection")
			forward.ServeHTTP(w, r)
		}, plain: true, logged: true},
		"hangs up":         {upgrade: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, plain: true, logged: true},
		"custom transport": {upgrade: forward.ServeHTTP, transport: http.DefaultTransport, plain: true},
	} {
		var debug bytes.Buffer
		var requests atomic.Int64
		log.SetOutput(&debug)
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1); r.URL.Path == wire.RouteLink {
				test.upgrade(w, r)
			} else {
				forward.ServeHTTP(w, r)
			}
		}))
		defer front.Close()
		c, err := connect(t, client.Config{Endpoints: []string{front.URL}, OnlyEndpoints: true, Transport: test.transport})
		if err == nil {
			err = useEveryCall(t.Context(), c)
		}
		log.SetOutput(t.Output())
		if err != nil || requests.Load() > 1 != test.plain || strings.Contains(debug.String(), "plain HTTP") != test.logged {
			t.Errorf("%s: %v, with %d HTTP requests and the log %q", name, err, requests.Load(), &debug)
		}
	}
}

func useEveryCall(ctx context.Context, c *client.Client) error {
	lease, err := c.Lock(ctx, "k", client.LockOptions{Wait: time.Minute})
	if err != nil {
		return err
	}
	written, err := c.Put(ctx, "k", make([]byte, 100_000), lease.Fence())
	if err != nil {
		return err
	}
	check := func(_ any, failed error) { err = errors.Join(err, failed) }
	check(c.Get(ctx, "k"))
	check(c.List(ctx, ""))
	check(c.Touch(ctx, "k", lease.Fence()))
	check(c.Txn(ctx, "k", []client.Op{client.CheckOp("k", client.Exists())}, lease.Fence()))
	check(c.RequestFate(ctx, "k", written.RequestID))
	check(c.Seal(ctx, "k", "other", nil))
	check(c.Delete(ctx, "k", lease.Fence()))
	for event, failed := range c.Watch(ctx, "", written.Revision) {
		check(event, failed)
		break
	}
	return errors.Join(err, lease.Release(ctx))
}
