package consumers

import (
	"context"
	"errors"
	"log"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a Go program has a health check that can't work, and nothing says so.
func TestReporterWarnsOfUselessCheck(t *testing.T) {
	defer log.SetOutput(log.Writer())
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		for want, o := range map[string]client.ReporterOptions{
			"HealthyWithin ends before the first": {Prefixes: []string{"app/"}, HealthyWithin: 30},
			"it has no Prefixes":                  {},
			"a prefix covers its own report":      {Prefixes: []string{""}},
		} {
			var got strings.Builder
			log.SetOutput(&got)
			o.Health = func(context.Context) error { return nil }
			c.NewReporter(o).Close()
			if !strings.Contains(got.String(), want) {
				t.Errorf("the log has %q, want %q", &got, want)
			}
		}
	})
}

// If this fails, the reason of an instance that is trying puts a password into the store.
func TestCheckFailureIsMasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		check := func(context.Context) error { return errors.New("no login\nwith hunter22") }
		r := c.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, Health: check})
		defer r.Close()
		r.Healthy(&client.Tree{Revision: 1, Keys: map[string]client.TreeKey{"app/pass": {Value: []byte("hunter22")}}})
		time.Sleep(2 * time.Second)
		if got, want := awaitConsumer(t, c, wire.ConsumerTrying).CheckFailure, "no login with <app/pass>"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// If this fails, a check sees the values of a request, or what it has bound to its context stays open, such as a
// transaction of database/sql.
func TestHealthCheckHasItsOwnContext(t *testing.T) {
	type requestKey struct{}
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		if _, err := c.Put(t.Context(), "app/a", []byte("1")); err != nil {
			t.Fatal(err)
		}
		calls := make(chan context.Context, 8)
		check := func(ctx context.Context) error {
			calls <- ctx
			if len(calls) == 1 {
				runtime.Goexit() // as t.Fatal does. The next checks must still come
			}
			return nil
		}
		config, err := client.FollowConfig(context.WithValue(t.Context(), requestKey{}, "kim"), c,
			client.ConfigOptions[map[string]any]{Layers: []string{"app/"}, Health: check})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(7 * time.Second)
		awaitConsumer(t, c, wire.ConsumerHealthy)
		for range 2 {
			ctx := <-calls
			if ctx.Value(requestKey{}) != nil {
				t.Error("a check has the values of the caller's context")
			}
			if ctx.Err() != context.Canceled {
				t.Errorf("after a check, its context has the error %v, want it canceled", ctx.Err())
			}
		}
		config.Close()
		time.Sleep(time.Minute)
		if len(calls) > 0 {
			t.Error("a check has run after Close")
		}
	})
}

// If this fails, exec takes a check that hangs for one that a change has ended. It then believes that its program
// works, and holds up the other instances at its next restart.
func TestHangingCheckTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checks = 50
		ends := make(chan error, 2*checks)
		check := func(ctx context.Context) error {
			<-ctx.Done()
			ends <- ctx.Err()
			return ctx.Err()
		}
		r := bubble.Start(t, 1).Client().NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, Health: check})
		defer r.Close()
		r.Healthy(&client.Tree{Revision: 1})
		for n := range checks {
			if err := <-ends; !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("check %d has ended with %v, want its deadline", n+1, err)
			}
		}
	})
}
