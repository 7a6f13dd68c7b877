package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// countedConn counts the bytes that it receives.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

// If this fails, programs that were sent to a replica load the leader, from the start or after the replica
// has restarted. Or they get no changes while it is down.
func TestFollowStaysAtItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := bubble.Start(t, 3)
		leader := cluster.Leader()
		own := cluster.Others(leader)[0]
		var fromLeader atomic.Int64
		c, err := connect(t, client.Config{Endpoints: []string{own.URL}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if "http://"+address == own.URL {
				return cluster.Dial(ctx, network, address)
			}
			conn, err := cluster.Dial(ctx, network, address)
			return countedConn{conn, &fromLeader}, err
		}})
		if err != nil {
			t.Fatal(err)
		}
		var followed atomic.Uint64
		go func() {
			for tree, err := range c.Follow(t.Context(), "app/", client.AllowEmpty()) {
				if err == nil {
					followed.Store(tree.Revision)
				}
			}
		}()
		check := func(when string, want *bubble.Node) {
			<-time.After(time.Minute)
			fromLeader.Store(0)
			written, err := cluster.Client().Put(t.Context(), "app/k", nil)
			if err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
			if followed.Load() != written.Revision || (fromLeader.Load() > 0) != (want == leader) {
				t.Errorf("%s: Follow is at revision %d of %d, with %d bytes from the leader", when, followed.Load(), written.Revision, fromLeader.Load())
			}
			if e, err := c.Get(t.Context(), "app/k"); err != nil || e.Node != want.Name {
				t.Errorf("%s: Get returned %+v, %v, want the node %s", when, e, err, want.Name)
			}
		}
		check("at first", own)
		own.Kill()
		check("while the node is down", leader)
		own.Start()
		check("after its restart", own)
	})
}
