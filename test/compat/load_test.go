//go:build unix

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// load is some workers that write new keys under one lock, and remember what was acknowledged.
type load struct {
	t         *testing.T
	client    *client.Client
	leases    []*client.Lease // all must last until stop
	leaseKeys []string
	stop      func()
	hurried   atomic.Int32 // calls of hurry that have not ended

	mu      sync.Mutex
	written map[string]uint64 // the revision of each key, whose value is its name; guarded by mu
}

func startLoad(t *testing.T, c *client.Client) *load {
	lease, err := c.Lock(context.Background(), "load/", client.LockOptions{TTL: 30 * time.Second})
	check(t, err)
	l := &load{t: t, client: c, leases: []*client.Lease{lease}, written: map[string]uint64{}}
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for worker := range 3 {
		workers.Go(func() { l.write(ctx, c, lease, worker) })
	}
	l.stop = sync.OnceFunc(func() {
		cancel()
		workers.Wait()
		if !t.Failed() {
			l.release()
			t.Logf("%d writes were acknowledged", len(l.written))
		}
		c.Close()
	})
	t.Cleanup(l.stop)
	l.awaitMore()
	return l
}

// addLeaseKeys takes a lock and a slot, each with a key. check then wants them like the workers' keys.
func (l *load) addLeaseKeys() {
	for _, o := range []struct {
		resource, key string
		options       client.LockOptions
	}{
		{"load-lease", "load-lease", client.LockOptions{}},
		{"load-slots/", "load-slots/0/address", client.LockOptions{Slots: 2, Key: "address"}},
	} {
		o.options.TTL, o.options.Value = 30*time.Second, []byte(o.key)
		lease, err := l.client.Lock(context.Background(), o.resource, o.options)
		check(l.t, err)
		entry, err := l.client.Get(context.Background(), o.key)
		check(l.t, err)
		l.leases, l.leaseKeys = append(l.leases, lease), append(l.leaseKeys, o.key)
		l.mu.Lock()
		l.written[o.key] = entry.Revision
		l.mu.Unlock()
	}
}

// release ends the leases. Their keys must end with them.
func (l *load) release() {
	for _, lease := range l.leases {
		if err := lease.Release(context.Background()); err != nil {
			l.t.Errorf("the workers have lost the lock %s: %v", lease.Resource(), err)
		}
	}
	for _, key := range l.leaseKeys {
		if _, err := l.client.Get(context.Background(), key); client.CodeOf(err) != wire.CodeKeyNotFound {
			l.t.Errorf("%s outlasts its lease: %v", key, err)
		}
	}
}

func (l *load) write(ctx context.Context, c *client.Client, lease *client.Lease, worker int) {
	pace := time.NewTicker(25 * time.Millisecond)
	defer pace.Stop()
	for i := 0; ; i++ {
		for range 20 {
			if <-pace.C; l.hurried.Load() > 0 {
				break
			}
		}
		key := fmt.Sprintf("load/%d/%d", worker, i)
		done, err := c.Put(ctx, key, []byte(key), lease.Fence())
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.t.Errorf("put %s: %v", key, err)
			return
		}
		l.mu.Lock()
		l.written[key] = done.Revision
		l.mu.Unlock()
	}
}

// hurry lets the workers write at each tick, for as long as the cluster changes. At other times they write
// less often, because their writes take most of a test's processor time. l may be nil.
func (l *load) hurry() (end func()) {
	if l == nil {
		return func() {}
	}
	l.hurried.Add(1)
	return func() { l.hurried.Add(-1) }
}

func (l *load) acknowledged() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.written)
}

func (l *load) awaitMore() {
	l.t.Helper()
	defer l.hurry()()
	enough := len(l.acknowledged()) + 20
	harness.Await(l.t, "more writes", func() bool { return len(l.acknowledged()) >= enough || l.t.Failed() })
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// check fails the test unless each node has every acknowledged write, exactly once.
func (l *load) check(nodes []*harness.Node) {
	l.t.Helper()
	for _, n := range nodes {
		missing := l.acknowledged()
		n.AwaitReady()
		n.Get(l.t, "load/0/0") // then even a replica has applied them
		query := url.Values{"prefix": {"load"}, "values": {"true"}, "limit": {"1000"}, "consistency": {"stale"}}
		for more := true; more; {
			var page wire.List
			check(l.t, json.Unmarshal(n.Send(l.t, "GET", wire.RouteKV+"?"+query.Encode(), nil, nil).Body, &page))
			for _, k := range page.Keys {
				if value, _ := k.Bytes(); k.Revision == missing[k.Key] && k.Version == 1 && string(value) == k.Key {
					delete(missing, k.Key)
				}
			}
			query.Set("after", page.Next)
			more = page.Next != ""
		}
		if len(missing) > 0 {
			l.t.Fatalf("%s has lost or changed %d acknowledged writes: %.500s", n.Name, len(missing), fmt.Sprint(missing))
		}
	}
}
