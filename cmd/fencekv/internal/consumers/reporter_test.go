package consumers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// awaitConsumer waits until app/ has one consumer in a state, or none for "".
func awaitConsumer(t *testing.T, c *client.Client, state string) (found wire.Consumer) {
	t.Helper()
	harness.Await(t, "a consumer that is "+state, func() bool {
		var s wire.RolloutStatus
		a, err := c.Do(t.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteRollouts + "/app/"})
		if err != nil || json.Unmarshal(a.Body, &s) != nil {
			return false
		}
		if found = (wire.Consumer{}); len(s.Consumers) > 0 {
			found = s.Consumers[0]
		}
		return found.State == state
	})
	return found
}

// If this fails, a rollout doesn't see what a Go program thinks of a change, or prints its passwords.
func TestFollowReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		put := func(key, value string) {
			if _, err := c.Put(t.Context(), key, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		put("app/url", "db://app:hunter22@db")
		errBad := errors.New("no connection")
		use := func(tree *client.Tree) error {
			awaitConsumer(t, c, wire.ConsumerTrying)
			if pin, bad := tree.Keys["app/pin"]; bad {
				return fmt.Errorf("%w\x1b\nwith %q and password hunter22", errBad, pin.Value)
			}
			return nil
		}
		for tree, err := range c.Follow(t.Context(), "app/", client.Report(use)) {
			if err == nil {
				if got := awaitConsumer(t, c, wire.ConsumerHealthy); got.Running != tree.Revision {
					t.Errorf("it runs revision %d, want %d", got.Running, tree.Revision)
				}
				put("app/pin", "12\t34")
				continue
			}
			if !errors.Is(err, errBad) {
				t.Fatal(err)
			}
			const want = `no connection with "<app/pin>" and password <app/url>`
			if got := awaitConsumer(t, c, wire.ConsumerRefused); got.Reason != want {
				t.Errorf("the reason is %q, want %q", got.Reason, want)
			}
			break
		}
		awaitConsumer(t, c, wire.ConsumerLost)
	})
}

// If this fails, a program that says "password changed from X" gets the one in use into the store.
func TestReportHidesEarlierValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		r := c.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, Name: "web"})
		defer r.Close()
		version := func(n uint64) *client.Tree {
			return &client.Tree{Revision: n, Keys: map[string]client.TreeKey{"app/pass": {Value: fmt.Appendf(nil, "word%dx", n)}}}
		}
		r.Healthy(version(1))
		for n := range uint64(20) {
			r.Trying(version(2 + n))
		}
		r.Refused(version(22), errors.New("word1x, word21x or word22x?"))
		if got := awaitConsumer(t, c, wire.ConsumerRefused).Reason; got != "<app/pass>, <app/pass> or <app/pass>?" {
			t.Errorf("the reason is %q", got)
		}
	})
}

// If this fails, a consumer stays invisible after an outage, or a retry hides its refusal.
func TestReporterReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		r := c.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, Name: "web"})
		defer r.Close()
		r.Refused(&client.Tree{}, errors.New("no"))
		awaitConsumer(t, c, wire.ConsumerRefused)
		r.Trying(&client.Tree{})
		awaitConsumer(t, c, wire.ConsumerRefused)
		page, err := c.List(t.Context(), wire.RolloutPrefix)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Revoke(t.Context(), page.Keys[0].Key); err != nil {
			t.Fatal(err)
		}
		r.Healthy(&client.Tree{})
		awaitConsumer(t, c, wire.ConsumerHealthy)
	})
}

// If this fails, a health check ends its program with a panic, puts a password into the store, or makes an orderly
// stop look like a crash.
func TestFollowChecksHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1).Client()
		if _, err := c.Put(t.Context(), "app/pass", []byte("hunter22")); err != nil {
			t.Fatal(err)
		}
		check := func(context.Context) error { panic("no login with hunter22") }
		for _, err := range c.Follow(t.Context(), "app/", client.Health(check, 2*time.Second)) {
			if err != nil {
				t.Fatal(err)
			}
			const want = "fails its health check: panic: no login with <app/pass>"
			if got := awaitConsumer(t, c, wire.ConsumerRefused); got.Reason != want {
				t.Errorf("the reason is %q, want %q", got.Reason, want)
			}
			break
		}
		awaitConsumer(t, c, "")
	})
}
