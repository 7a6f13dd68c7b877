package bubble_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a standby that died while it waited is published as the leader for a whole lease, or a
// live one begins its work without its key.
func TestVanishedStandbyIsNeverPublished(t *testing.T) {
	for _, via := range []struct{ plain, follower bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", via), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := bubble.Start(t, 3)
				node := c.Leader()
				if via.follower {
					node = c.Others(node)[0]
				}
				// A standby reaches only that node, and nothing at all after it has vanished.
				newStandby := func(deaths *atomic.Int64) *client.Client {
					dial := func(ctx context.Context, network, address string) (net.Conn, error) {
						if "http://"+address != node.URL {
							return nil, errors.New("no route to host")
						}
						conn, err := c.Dial(ctx, network, address)
						return mortalConn{conn, deaths, 0}, err
					}
					return c.Connect(client.Config{Endpoints: []string{node.URL}, PlainHTTP: via.plain, Dial: dial})
				}
				campaign := func(kv *client.Client, name string) (*client.Lease, error) {
					return kv.Lock(t.Context(), "leader", client.LockOptions{TTL: time.Minute, Wait: time.Hour, Value: []byte(name)})
				}
				first, err := campaign(c.Client(), "first")
				if err != nil {
					t.Fatal(err)
				}
				var deaths atomic.Int64
				go func() { _, _ = campaign(newStandby(&deaths), "vanished") }() // it ends with the test
				time.Sleep(time.Second)
				deaths.Add(1)
				if err := first.Release(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if lock, err := c.Client().LockDetail(t.Context(), "leader"); err != nil || !lock.Held {
					t.Fatalf("the standby did not get the lock: %+v, %v", lock, err)
				}
				if e, err := c.Client().Get(t.Context(), "leader"); client.CodeOf(err) != "key_not_found" {
					t.Errorf("the vanished standby is published: %+v, %v", e, err)
				}

				if _, err := c.Client().Revoke(t.Context(), "leader"); err != nil {
					t.Fatal(err)
				}
				second, err := campaign(c.Client(), "second")
				if err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Second, func() { _ = second.Release(t.Context()) }) // or the wait below fails
				live, err := campaign(newStandby(new(atomic.Int64)), "live")
				if err != nil {
					t.Fatal(err)
				}
				if e, err := c.Client().Get(t.Context(), "leader"); err != nil || string(e.Value) != "live" || e.Revision != live.Granted().Revision {
					t.Errorf("the live standby is not published: %+v, %v", e, err)
				}
			})
		})
	}
}
