package bubble_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

const shortTTL = 5 * time.Second

// holdShortLeases takes twelve leases, each with its own client. Their renewals are spread evenly over
// the cycle, and the clients differ in the order of their endpoints and in the kind of connection.
func holdShortLeases(t *testing.T, c *bubble.Cluster, grace time.Duration) (leases []*client.Lease) {
	t.Helper()
	const holders = 12
	for i := range holders {
		next := time.After(shortTTL / 3 / holders)
		urls := slices.Concat(c.Endpoints()[i%3:], c.Endpoints()[:i%3])
		if i%2 == 1 {
			slices.Reverse(urls)
		}
		holder := c.Connect(client.Config{Endpoints: urls, PlainHTTP: i%4 >= 2})
		lease, err := holder.Lock(t.Context(), fmt.Sprint("k", i), client.LockOptions{TTL: shortTTL, Grace: grace})
		if err != nil {
			t.Fatal(err)
		}
		leases = append(leases, lease)
		<-next
	}
	return leases
}

func checkHeld(t *testing.T, leases []*client.Lease) {
	t.Helper()
	for _, l := range leases {
		if err := context.Cause(l.Context()); err != nil {
			t.Error(err)
		}
	}
}

// If this fails, an ordinary election stops the work under a short lease.
func TestShortLeasesSurviveFrozenLeader(t *testing.T) {
	for name, grace := range map[string]time.Duration{"default grace": 0, "grace of fencekv lock": shortTTL / 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := bubble.Start(t, 3)
				leases := holdShortLeases(t, c, grace)
				for range 3 {
					old, frozen := c.Leader(), time.Now()
					old.Pause(shortTTL)
					c.Others(old)[0].AwaitReady()
					if took := time.Since(frozen); took > 2100*time.Millisecond {
						t.Logf("the election took %s, which is more than two votes and not ordinary", took)
						return
					}
					time.Sleep(shortTTL)
					c.AwaitReady()
					checkHeld(t, leases)
				}
			})
		})
	}
}

// If this fails, a client gives up on renewals that would have succeeded.
func TestShortLeasesSurviveSlowLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		leases := holdShortLeases(t, c, 0)
		c.Net.SetRule(func(m sim.Message) (hold time.Duration, lost bool) {
			if m.To == bubble.Clients {
				hold = 2 * time.Second
			}
			return hold, false
		})
		time.Sleep(3 * shortTTL)
		checkHeld(t, leases)
	})
}

// If this fails, a server on a slow line never learns that it is listed, and puts its key again for ever.
func TestRegisterOverSlowLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		c.Net.SetRule(func(m sim.Message) (hold time.Duration, lost bool) {
			if m.To == bubble.Clients {
				hold = 1200 * time.Millisecond
			}
			return hold, false
		})
		r, err := c.Client().Register("web/", []byte("a"), client.RegisterOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.Wait(ctx); err != nil {
			t.Error(err)
		}
	})
}

// If this fails, a holder with one endpoint, such as a load balancer, waits on a dead connection until its
// lease has ended.
func TestShortLeaseSurvivesDeadLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		var deaths atomic.Int64
		holder := c.Connect(client.Config{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, network, address)
			return mortalConn{conn, &deaths, deaths.Load()}, err
		}})
		lease, err := holder.Lock(t.Context(), "k", client.LockOptions{TTL: shortTTL})
		if err != nil {
			t.Fatal(err)
		}
		deaths.Add(1)
		time.Sleep(2 * shortTTL)
		checkHeld(t, []*client.Lease{lease})
	})
}

// mortalConn loses all that is written to it after the next death.
type mortalConn struct {
	net.Conn
	deaths *atomic.Int64
	born   int64
}

func (c mortalConn) Write(data []byte) (int, error) {
	if c.deaths.Load() > c.born {
		return len(data), nil
	}
	return c.Conn.Write(data)
}
