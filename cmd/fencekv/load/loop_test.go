package load

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// stallAt returns an operation that takes d for one key, and no time for the others.
func stallAt(slow string, d time.Duration) Operation {
	return func(_ context.Context, _ int, key string) string {
		if key == slow {
			<-time.After(d)
		}
		return ""
	}
}

// A stall must show in every operation that was due during it, or the store looks better than it is.
func TestOpenLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Loop{Clients: 1, Rate: 1000, Duration: time.Minute, Count: 600, Prefix: "k", Keys: 600, Sequential: true}
		r := l.Run(t.Context(), stallAt("k/100", 300*time.Millisecond))
		if r.Operations != 600 || r.Missed != 0 || r.Err() != nil {
			t.Fatalf("%d operations, %d missed, %v", r.Operations, r.Missed, r.Err())
		}
		if int(r.Latency.P90) != 240 || r.Service.P90 != 0 {
			t.Errorf("p90 is %g ms from due and %g ms from sent, want 240 and 0", r.Latency.P90, r.Service.P90)
		}
	})
}

// Even arrivals would hide the waiting that bursts cause. With random ones, a server that is busy
// half of the time makes every tenth call wait for 1.5 others. The bounds are far beyond chance.
func TestPoisson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Loop{Clients: 1, Rate: 500, Poisson: true, Duration: time.Minute, Prefix: "k", Keys: 1}
		r := l.Run(t.Context(), stallAt("k/0", time.Millisecond))
		if r.PerSecond < 470 || r.PerSecond > 530 {
			t.Errorf("%g operations a second, want about 500", r.PerSecond)
		}
		if r.Latency.P90 < 2.1 || r.Latency.P90 > 3 {
			t.Errorf("p90 is %g ms, want about 2.5", r.Latency.P90)
		}
	})
}

// A generator that cannot keep up must say so.
func TestMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Loop{Clients: 1, Rate: 100, Duration: time.Minute, Count: 150, Prefix: "k", Keys: 150, Sequential: true}
		r := l.Run(t.Context(), stallAt("k/0", missedAfter+305*time.Millisecond))
		if r.Operations != 120 || r.Missed != 30 {
			t.Errorf("%d operations and %d missed, want 120 and 30", r.Operations, r.Missed)
		}
	})
}

// The rate would be too high if it included the warm-up or failures.
func TestCounting(t *testing.T) {
	for _, rate := range []float64{0, 8} {
		synctest.Test(t, func(t *testing.T) {
			l := Loop{Clients: 2, Rate: rate, Warmup: time.Second, Duration: 2 * time.Second, Prefix: "k", Keys: 2, Sequential: true}
			r := l.Run(t.Context(), func(_ context.Context, _ int, key string) string {
				<-time.After(time.Second / 4)
				return map[string]string{"k/1": "refused"}[key]
			})
			if r.Sent != 24 {
				t.Errorf("rate %g: %d sent, want 24", rate, r.Sent)
			}
			if r.PerSecond != 4 || r.Errors["refused"] != 8 || r.Err() == nil {
				t.Errorf("rate %g: %g a second and errors %v, want 4 and 8 refused", rate, r.PerSecond, r.Errors)
			}
		})
	}
}

// A write that is cut off by Ctrl-C could still arrive after the run has deleted its keys,
// and leave one behind.
func TestStoppedLoadFinishesItsOperations(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	r := Loop{Clients: 1, Duration: time.Minute, Keys: 1}.Run(ctx, func(operation context.Context, _ int, _ string) string {
		stop()
		if operation.Err() != nil {
			t.Error("the operation under way was cut off")
		}
		return ""
	})
	if r.Operations != 1 {
		t.Errorf("%d operations, want 1", r.Operations)
	}
}

// BenchmarkLoop measures what the loop itself adds to each operation.
func BenchmarkLoop(b *testing.B) {
	b.ReportAllocs()
	Loop{Clients: 1, Duration: time.Hour, Count: int64(b.N), Prefix: "k", Keys: 1000}.Run(b.Context(), stallAt("", 0))
}
