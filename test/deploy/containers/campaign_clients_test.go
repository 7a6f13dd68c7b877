//go:build linux && campaign

package containers

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const serviceAddress = "https://fencekv.fencekv.svc:8700"

var nodeAddresses = []string{
	"https://fencekv-0.fencekv-peers.fencekv.svc:8700",
	"https://fencekv-1.fencekv-peers.fencekv.svc:8700",
	"https://fencekv-2.fencekv-peers.fencekv.svc:8700",
}

func (s guestSite) dial(addresses ...string) *client.Client {
	c, err := client.New(client.Config{Endpoints: addresses, AuthToken: s.adminSecret(), TLS: client.TLSFiles{CA: filepath.Join(s.secretDir, "ca.pem")}})
	check(s.t, err)
	s.t.Cleanup(c.Close)
	return c
}

// status uses a new connection, and so asks DNS.
func (s guestSite) status(addresses ...string) *wire.Status {
	s.t.Helper()
	status, err := s.dial(addresses...).Status(s.t.Context())
	check(s.t, err)
	return status
}

// holdLocks starts a holder for each kind of address on the page. Until the test ends, each must keep
// its lease, and each fenced write must raise the version by one.
func (s guestSite) holdLocks() {
	ctx := context.WithoutCancel(s.t.Context())
	for name, addresses := range map[string][]string{"pods": nodeAddresses, "Service": {serviceAddress}} {
		c, key := s.dial(addresses...), s.t.Name()+"/"+name
		lease, err := c.Lock(ctx, key, client.LockOptions{})
		check(s.t, err)
		s.t.Cleanup(func() { check(s.t, lease.Release(ctx)) })
		var writes uint64
		repeat(s.t, "fenced writes to the "+name, 500*time.Millisecond, func() error {
			writes++
			written, err := c.Put(lease.Context(), key, []byte("value"), lease.Fence())
			if err == nil && written.Version != writes {
				err = fmt.Errorf("it made version %d", written.Version)
			}
			return errors.Join(err, context.Cause(lease.Context()))
		})
	}
}

// repeat makes a call now, after each pause, and once more when the test ends. None may fail.
func repeat(t *testing.T, what string, pause time.Duration, call func() error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		var slowest time.Duration
		for count := 1; ; count++ {
			began, last := time.Now(), t.Context().Err() != nil
			if err := call(); err != nil {
				t.Errorf("%s: number %d, from %s, failed after %s: %v", what, count, began.Format(time.TimeOnly), time.Since(began), err)
				return
			}
			slowest = max(slowest, time.Since(began))
			if last {
				t.Logf("%d %s, none failed, the slowest in %.1f s", count, what, slowest.Seconds())
				return
			}
			time.Sleep(pause)
		}
	}()
	t.Cleanup(func() { <-done })
}
