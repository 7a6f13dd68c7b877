package overload

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fencekv/fencekv/client"
)

// The names of the bystanders' tallies.
const (
	Locks       = "locks" // fails once for each holder that has lost a lock
	Reads       = "reads"
	LargeWrites = "large writes"
	Liveness    = "/healthz"
	Readiness   = "/readyz"
)

const (
	// Holders is the number of bystanders that hold a lock.
	Holders = 20
	lockTTL = 10 * time.Second
	// manyLocks is how many the first holder has. Its client renews them together, which can look like a flood.
	manyLocks = 100

	// The timeouts are those of the Helm chart. The probes come more often, so that a short run has enough.
	livenessTimeout  = 5 * time.Second
	readinessTimeout = 3 * time.Second
	probersPerNode   = 3
	probePeriod      = probersPerNode * time.Second
)

func bystanders(nodes int) []group {
	probers := probersPerNode * nodes
	return []group{
		{name: Reads, callers: 1, period: 200 * time.Millisecond, timeout: livenessTimeout, prepare: reader(smallValue)},
		{name: LargeWrites, callers: 1, period: 3 * time.Second, timeout: callTimeout, prepare: writer("large/", largeValue)},
		{name: Liveness, callers: probers, period: probePeriod, timeout: livenessTimeout, prepare: prober(Liveness)},
		{name: Readiness, callers: probers, period: probePeriod, timeout: readinessTimeout, prepare: prober(Readiness)},
		{name: Locks, callers: Holders, period: 100 * time.Millisecond, prepare: holder},
	}
}

// prober opens a connection for each probe, as the kubelet does.
func prober(path string) prepareFunc {
	return func(_ context.Context, c *caller) (call, error) {
		plain, err := c.newPlainClient()
		if err != nil {
			return nil, err
		}
		plain.transport.DisableKeepAlives = true
		plain.endpoint = c.Endpoints[c.index%len(c.Endpoints)]
		plain.secret = ""
		return plain.calling(http.MethodGet, path, nil), nil
	}
}

// holder takes its locks, which its client renews. Its call only looks at the leases.
func holder(ctx context.Context, c *caller) (call, error) {
	kv, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	leases := make([]*client.Lease, 1)
	if c.index == 0 {
		leases = make([]*client.Lease, manyLocks)
	}
	var locking errgroup.Group
	for i := range leases {
		locking.Go(func() (err error) {
			leases[i], err = kv.Lock(ctx, fmt.Sprint(c.key(), "/lock", i), client.LockOptions{TTL: lockTTL})
			return err
		})
	}
	if err := locking.Wait(); err != nil {
		return nil, err
	}
	var loss error
	return func(context.Context) (int, error) {
		if loss != nil { // it was counted
			return 0, nil
		}
		for _, lease := range leases {
			loss = cmp.Or(loss, context.Cause(lease.Context()))
		}
		return 0, loss
	}, nil
}
