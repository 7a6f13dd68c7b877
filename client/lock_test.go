package client_test

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a worker loses its place in the queue when a connection breaks, or gives up before
// its wait is over. All tries must be the same request, and each must only ask for the rest of the
// wait.
func TestLockWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		s := &lockServer{ttl: 9 * time.Second}
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
				<-time.After(time.Minute)
				if tries++; tries < 3 {
					return nil, io.ErrUnexpectedEOF
				}
			}
			return s.play(r)
		}}}
		lease, err := n.newClient(t).Lock(t.Context(), "k", client.LockOptions{TTL: s.ttl, Wait: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		acquires := n.mutationsTo(wire.RouteAcquire)
		var waits []int64
		for _, a := range acquires {
			if id := a.header.Get(wire.HeaderRequestID); id == "" || id != acquires[0].header.Get(wire.HeaderRequestID) {
				t.Errorf("request ID %q, first %q", id, acquires[0].header.Get(wire.HeaderRequestID))
			}
			waits = append(waits, a.waitMs(t))
		}
		if !slices.IsSortedFunc(waits, func(a, b int64) int { return cmp.Compare(b, a) }) || waits[0] != 3_600_000 || waits[2] > 3_480_000 {
			t.Errorf("waits of %v ms", waits)
		}
		if len(acquires) != 3 || lease.Release(t.Context()) != nil {
			t.Errorf("%d acquires", len(acquires))
		}

		down := time.Now()
		n.set("n1", func(r *http.Request) (*http.Response, error) {
			if time.Since(down) < 10*time.Minute {
				return nil, io.ErrUnexpectedEOF // does not even answer with its status
			}
			return s.play(r)
		})
		if lease, err = n.newClient(t).Lock(t.Context(), "k", client.LockOptions{TTL: s.ttl, Wait: time.Hour}); err != nil {
			t.Fatalf("after ten minutes without any node: %v", err)
		}
		if err := lease.Release(t.Context()); err != nil {
			t.Error(err)
		}

		n.set("n1", script("no_leader"))
		start := time.Now()
		_, err = n.newClient(t).Lock(t.Context(), "k", client.LockOptions{Wait: time.Hour})
		if took := time.Since(start); !is[*client.UnavailableError](err) || took < 59*time.Minute || took > time.Hour+client.DefaultTimeout {
			t.Errorf("without a leader: %v after %s", err, took)
		}
	})
}

// A lock is granted, but the answer is lost and the caller gives up. If this fails, the lock stays
// held for a whole lease. The client must give it back. If that fails, too, the error must say that
// the lock may be held.
func TestUnheardGrantIsReleased(t *testing.T) {
	for name, sealed := range map[string]bool{"given back": true, "no node answers": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &lockServer{ttl: 9 * time.Second}
				var sealing atomic.Bool // Lock has given up and is cleaning up
				n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
					switch {
					case r.Method == http.MethodGet:
						return answer(http.StatusOK, wire.Status{Revision: 41}), nil
					case sealed && strings.HasPrefix(r.URL.Path, wire.RouteSeal):
						sealing.Store(true)
						return answer(http.StatusOK, wire.Fate{State: wire.RequestApplied}), nil
					case !sealing.Load():
						return nil, io.ErrUnexpectedEOF
					}
					return s.play(r)
				}}}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := n.newClient(t).Lock(ctx, "k", client.LockOptions{TTL: s.ttl, Wait: time.Hour})
				if is[*client.UnknownError](err) == sealed || is[*client.UnavailableError](err) != sealed {
					t.Errorf("%T %v", err, err)
				}
				if gave := len(s.released) == 1; gave != sealed {
					t.Errorf("releases %q", s.released)
				}
				seals, acquires := n.mutationsTo(wire.RouteSeal), n.mutationsTo(wire.RouteAcquire)
				if len(seals) == 0 || seals[0].header.Get(wire.HeaderRequestBase) != "41" {
					t.Errorf("sealed %v", seals)
				}
				last := acquires[len(acquires)-1]
				if last.header.Get(wire.HeaderRequestID) != acquires[0].header.Get(wire.HeaderRequestID) || sealed && strings.Contains(last.body, "waitMs") {
					t.Errorf("acquired %+v", last)
				}
			})
		})
	}
}
