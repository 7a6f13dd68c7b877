package bubble_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a service on a protected cluster is throttled without need, or loses its verdicts in an
// election. Or one that floods the store is not slowed, loses its lock, or can't find out why it is slow.
func TestFastWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin, ctx := wire.NewSecret(), t.Context()
		c := bubble.Start(t, 3, func(o *server.Options) {
			o.AdminSecret = func() (wire.Secret, error) { return admin, nil }
			o.Node.Settings.MaxRequests = new(int64(600)) // one a second, if all stayed for ten minutes
		})
		kv := c.Connect(client.Config{AuthToken: admin.Text})
		put := func(key string, options ...client.WriteOption) *wire.Written {
			t.Helper()
			written, err := kv.Put(ctx, key, nil, options...)
			if err != nil {
				t.Fatal(err)
			}
			return written
		}
		lease, err := kv.Lock(ctx, "job", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		put("chosen", client.RequestID("mine"))

		began := time.Now()
		var ids []string
		for range 700 {
			ids = append(ids, put("fast").RequestID)
			time.Sleep(50 * time.Millisecond)
		}
		if took := time.Since(began); took > time.Minute {
			t.Errorf("35 s of writes took %s", took)
		}
		var status wire.Status
		err = json.Unmarshal(c.Leader().Send(t, "GET", wire.RouteStatus, bearer(admin), nil).Body, &status)
		if err != nil || status.Counts.Requests < 700 || status.RequestLimit < status.Counts.Requests {
			t.Errorf("the status has %d of %d requests: %v", status.Counts.Requests, status.RequestLimit, err)
		}
		c.Leader().Kill()
		if again := put("fast", client.RequestID(ids[600])); again.Version != 601 {
			t.Errorf("a retry after an election got %+v", again)
		}
		if again := put("fast", client.RequestID(ids[100])); again.Version != 101 {
			t.Errorf("a late resend got %+v, although there is space", again)
		}

		time.Sleep(20 * time.Second)
		for i := range 420 { // a refusal leaves a whole record
			if _, err := kv.Delete(ctx, "flood", client.RequestID(fmt.Sprint(i))); client.CodeOf(err) != wire.CodeKeyNotFound {
				t.Fatal(err)
			}
		}
		if _, err := kv.Put(ctx, "fast", nil, client.RequestID(ids[100])); client.CodeOf(err) != wire.CodeRequestExpired {
			t.Errorf("a late resend to a full store, without its base: %v", err)
		}
		if again := put("chosen", client.RequestID("mine")); again.Version != 1 {
			t.Errorf("a chosen ID ran again: %+v", again)
		}
		if err := lease.Release(ctx); err != nil {
			t.Error(err)
		}
		for path, want := range map[string]string{
			wire.RouteMetrics: `fencekv_principal_throttled_total{limit="rate",principal="admin"}`,
			wire.RouteStatus:  "a principal is throttled: admin: rate",
			wire.RouteWhoami:  `"throttled":{"limit":"rate"`,
		} {
			if a := c.Leader().Send(t, "GET", path, bearer(admin), nil); !strings.Contains(string(a.Body), want) {
				t.Errorf("%s lacks %s", path, want)
			}
		}
	})
}

// If this fails, callers between regions wait for each other although the node would take more, or get 429.
func TestPlainCallsFollowTheLimit(t *testing.T) {
	for limit, want := range map[int64]int64{0: 256, 300: 300} {
		synctest.Test(t, func(t *testing.T) {
			var open, most atomic.Int64
			admin := wire.NewSecret()
			c := bubble.Start(t, 1, func(o *server.Options) {
				o.AdminSecret = func() (wire.Secret, error) { return admin, nil }
				o.Wrap = func(next http.Handler) http.Handler {
					return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						if r.Method == http.MethodPut {
							open.Add(1)
							time.Sleep(500 * time.Millisecond)
							most.Store(max(most.Load(), open.Load()))
							time.Sleep(500 * time.Millisecond)
							open.Add(-1)
						}
						next.ServeHTTP(w, r)
					})
				}
			})
			kv := limitedAdmin(t, c, admin, wire.PrincipalLimits{InFlight: limit})
			burst := func(want int64) {
				most.Store(0)
				var callers sync.WaitGroup
				for range 600 {
					callers.Go(func() {
						if _, err := kv.Put(t.Context(), "k", nil); err != nil {
							t.Error(err)
						}
					})
				}
				callers.Wait()
				if most.Load() != want {
					t.Errorf("%d calls at once, want %d", most.Load(), want)
				}
			}
			burst(want)
			if limit > 0 { // a refusal ends the wider limit
				limitedAdmin(t, c, admin, wire.PrincipalLimits{Rate: 1})
				var few sync.WaitGroup
				for range 3 {
					few.Go(func() { _, _ = kv.Put(t.Context(), "k", nil) })
				}
				few.Wait()
				limitedAdmin(t, c, admin, wire.PrincipalLimits{})
				for range limit - 256 {
					_, _ = kv.Get(t.Context(), "k")
				}
				burst(256)
			}
		})
	}
}

// If this fails, fencekv bench presents a principal's limit as the speed of the cluster.
func TestBenchNamesTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin := wire.NewSecret()
		c := bubble.Start(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		for _, rate := range []int64{20, 0} {
			limitedAdmin(t, c, admin, wire.PrincipalLimits{Rate: rate})
			time.Sleep(time.Second)
			report, err := load.Run(t.Context(), load.Options{
				Loop: load.Loop{Clients: 2, Count: 20, Duration: time.Minute, Prefix: "bench", Keys: 1}, Work: load.Put, To: load.ToLeader, Connections: 1,
				Config: client.Config{Endpoints: c.Endpoints(), AuthToken: admin.Text, Transport: c.Transport()},
			})
			if err != nil {
				t.Fatal(err)
			}
			if rows := fmt.Sprint(report.Rows()); strings.Contains(rows, `by your principal's limit "rate"`) != (rate > 0) {
				t.Errorf("with the rate %d: %s", rate, rows)
			}
		}
	})
}

// limitedAdmin sets the limits of admin, and returns its client.
func limitedAdmin(t *testing.T, c *bubble.Cluster, admin wire.Secret, limits wire.PrincipalLimits) *client.Client {
	t.Helper()
	kv := c.Connect(client.Config{AuthToken: admin.Text, PlainHTTP: true})
	me, err := kv.Whoami(t.Context())
	if err == nil {
		me.Limits = limits
		_, err = kv.ChangeAccess(t.Context(), wire.AccessChange{Principals: []wire.Principal{me.Principal}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return kv
}
