package bubble_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a node whose clock is ahead hides the latest changes, and calls a new rollout overdue.
func TestReadsAtNodeWithWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The handlers read the bubble's clock. So n1 is ahead because the others go back.
		var offset atomic.Int64
		c := bubble.Start(t, 3, func(o *server.Options) {
			if o.Node.Name != "n1" {
				o.Node.Wall = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
			}
		})
		offset.Store(int64(-2 * time.Hour))
		time.Sleep(15 * time.Second)

		kv, ctx := c.Client(), t.Context()
		if _, err := kv.Put(ctx, "app/k", []byte("v")); err != nil {
			t.Fatal(err)
		}
		if _, err := kv.Acquire(ctx, "job", wire.Acquire{Holder: "h", TTLMs: 60_000}); err != nil {
			t.Fatal(err)
		}
		tree, err := kv.Tree(ctx, "app/")
		if err != nil {
			t.Fatal(err)
		}
		reporter := kv.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}})
		defer reporter.Close()
		reporter.Trying(tree)

		n := c.Nodes[0]
		get := func(path string) harness.Answer { return n.Send(t, "GET", path, nil, nil) }
		if a := get(wire.RouteDecisions + "?since=10m&resource=job"); !strings.Contains(string(a.Body), `"granted"`) {
			t.Errorf("%s lacks the latest decision: %s", n.Name, a)
		}
		if a := get(wire.RouteHistory + "?since=10m&prefix=app/"); !strings.Contains(string(a.Body), `"app/k"`) {
			t.Errorf("%s lacks the latest change: %s", n.Name, a)
		}
		want := wire.ConsumerCounts{Trying: 1}
		if got := harness.Decode[wire.RolloutStatus](t, get(wire.RouteRollouts+"/app/")).Counts; got != want {
			t.Errorf("%s counts the consumers as %+v", n.Name, got)
		}
		if got := harness.Decode[wire.Rollouts](t, get(wire.RouteRollouts)).Trees; len(got) != 1 || got[0].Counts != want {
			t.Errorf("%s lists the trees as %+v", n.Name, got)
		}
	})
}
