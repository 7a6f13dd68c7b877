package client_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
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
