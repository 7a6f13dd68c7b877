package client_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// If this fails, a program with many leases needs a goroutine for each, floods the node when all
// are due, or loses leases because the renewals of others hang.
func TestManyLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3 * client.MaxRenewing
		hung := make(chan struct{})
		defer close(hung)
		s := &lockServer{ttl: 9 * time.Second, beforeRenew: func(n int) error {
			if n < client.MaxRenewing {
				<-hung
			}
			return nil
		}}
		goroutines := runtime.NumGoroutine()
		all := s.lockMany(t, count, 0)
		synctest.Wait()
		if more := runtime.NumGoroutine() - goroutines; more >= count {
			t.Errorf("%d goroutines for %d leases", more, count)
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if _, sent := s.state(); sent != client.MaxRenewing {
			t.Errorf("%d renewals are under way, want %d", sent, client.MaxRenewing)
		}
		time.Sleep(s.ttl)
		lost := 0
		for _, l := range all {
			if l.Context().Err() != nil {
				lost++
			}
		}
		if lost > client.MaxRenewing {
			t.Errorf("%d leases were lost, but only %d renewals hang", lost, client.MaxRenewing)
		}
	})
}

// If this fails, work continues after its lease has ended, because the renewal never had its turn.
func TestOverdueLeasesEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		defer close(hung)
		s := &lockServer{ttl: time.Second, beforeRenew: func(int) error { <-hung; return nil }}
		start := time.Now()
		for _, l := range s.lockMany(t, 2*client.MaxRenewing+1, 400*time.Millisecond) {
			lostAfter(t, l, start, 600*time.Millisecond)
		}
	})
}

// lockMany takes many leases with one client.
func (s *lockServer) lockMany(t *testing.T, count int, grace time.Duration) (all []*client.Lease) {
	t.Helper()
	c := (&network{nodes: map[string]node{"n1": s.play}}).newClient(t)
	for range count {
		l, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: s.ttl, Grace: grace})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, l)
	}
	return all
}

// If this fails, a lease is lost because of another renewal that was sent with its own, or the client
// counts a lease from a late answer.
func TestRenewalsOnOneLinkAreIndependent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 9 * time.Second
		var rejected atomic.Bool
		var ids sync.Map
		c := scriptedLinks(t, func(_ int64, f link.Frame, frames *link.Conn) {
			var call link.Call
			if f.Kind != link.KindCall || call.Parse(f.Payload) != nil {
				return
			}
			if _, used := ids.Swap(call.RequestID, true); used {
				t.Errorf("request ID %q is used twice", call.RequestID)
			}
			result := link.Result{Revision: 7, Token: uint64(f.ID), LeaseID: "id", TTLMs: ttl.Milliseconds(), RemainingMs: ttl.Milliseconds()}
			send := func() { frames.Send(link.Frame{Kind: link.KindResult, ID: f.ID, Payload: result.Append(nil, call.Op)}) }
			switch renews := call.Op == link.Renew; {
			case renews && call.Key == "hung":
			case renews && call.Key == "slow":
				time.AfterFunc(280*time.Millisecond, send)
			case renews && call.Key == "rejected" && !rejected.Swap(true):
				frames.Send(link.Frame{Kind: link.KindReject, ID: f.ID})
			default:
				send()
			}
		})
		c.Get(t.Context(), "k") // for the Request-Base
		start := time.Now()
		var all []*client.Lease
		for _, key := range []string{"hung", "slow", "rejected", "prompt"} {
			l, err := c.Lock(t.Context(), key, client.LockOptions{TTL: ttl, Grace: time.Second})
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, l)
		}
		time.Sleep(ttl/3 + 300*time.Millisecond)
		for i, want := range []time.Duration{ttl, ttl + ttl/3, ttl + ttl/3 + 250*time.Millisecond, ttl + ttl/3} {
			if got := all[i].Deadline().Sub(start); got != want {
				t.Errorf("%s lasts for %s, want %s", all[i].Resource(), got, want)
			}
		}
	})
}
