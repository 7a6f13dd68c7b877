package main

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
)

// If this fails, a machine that hangs just before apply undoes a good change. Its poll is still open, so the node
// sends it the change. Only the instance itself can say that it has tried the values.
func TestFrozenInstanceDoesNotUndoChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - app/", "a: old", 0, "")
		machines := make([]freezer, 3)
		for i := range machines {
			machines[i].company = c
			machines[i].startInstance()
		}
		time.Sleep(5 * time.Second)

		machines[0].frozen.Store(true)
		time.Sleep(time.Second)
		before := machines[0].unread.Load()
		j := c.launch("apply - app/ --rollout --bake 1m", "a: new")
		time.Sleep(time.Second)
		if machines[0].unread.Load() == before {
			t.Error("the node has sent nothing to the frozen instance, so it had no open poll")
		}
		j.ends(0, "rolled out: 2 of 2 consumers healthy")
		c.fencekv("get app/a", "", 0, "^new")
	})
}

// freezer is a machine that can hang. Its connections then stay open, but its process sends and receives nothing.
type freezer struct {
	company *company
	frozen  atomic.Bool
	unread  atomic.Int64 // bytes that have arrived since then
}

func (f *freezer) startInstance() {
	t := f.company.t
	store, err := client.New(client.Config{Endpoints: f.company.store.Endpoints(), Dial: f.dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	config, err := client.FollowConfig(t.Context(), store, client.ConfigOptions[map[string]string]{Layers: []string{"app/"}, OnError: func(error) {}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(config.Close)
}

func (f *freezer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if f.frozen.Load() {
		return nil, net.ErrClosed
	}
	conn, err := f.company.store.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return freezingConn{conn, f}, nil
}

type freezingConn struct {
	net.Conn
	machine *freezer
}

func (c freezingConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !c.machine.frozen.Load() {
			return n, err
		}
		c.machine.unread.Add(int64(n))
		if err != nil {
			return 0, err
		}
	}
}

func (c freezingConn) Write(p []byte) (int, error) {
	if c.machine.frozen.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
