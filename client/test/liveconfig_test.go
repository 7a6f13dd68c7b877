package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// test/clients has the cases that all languages share.

type webSettings struct{ Mode string }

type webOptions = client.ConfigOptions[webSettings]

// setMode also gives followers a second to react.
func setMode(t *testing.T, c *bubble.Cluster, mode string) {
	t.Helper()
	if _, err := c.Client().Put(t.Context(), "web/mode", []byte(mode)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
}

func followWeb(t *testing.T, c *bubble.Cluster, o webOptions) *client.LiveConfig[webSettings] {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	o.Layers = []string{"web/"}
	config, err := client.FollowConfig(ctx, c.Connect(client.Config{}), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(config.Close)
	return config
}

func checkMode(t *testing.T, config *client.LiveConfig[webSettings], mode, problem string) {
	t.Helper()
	if got := config.Current().Mode; got != mode || !strings.Contains(fmt.Sprint(config.Err()), problem) {
		t.Fatalf("got %q and the problem %v, want %q and %s", got, config.Err(), mode, problem)
	}
}

// If this fails, the loss of one node in the middle of a poll raises an alarm, or stops the updates.
func TestLiveConfigOutlastsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		setMode(t, c, "first")
		config := followWeb(t, c, webOptions{OnError: func(err error) { t.Error(err) }})
		for _, node := range c.Nodes {
			time.Sleep(45 * time.Second)
			node.Kill()
			time.Sleep(20 * time.Second)
			setMode(t, c, node.Name)
			checkMode(t, config, node.Name, "<nil>")
			node.Start()
		}
		c.AwaitReady()
		c.Nodes[0].Pause(time.Minute)
		setMode(t, c, "paused")
		time.Sleep(35 * time.Second)
		checkMode(t, config, "paused", "<nil>")
		time.Sleep(time.Minute)
	})
}

// If this fails, an outage floods the log, its alarm stays, or an edit of the cache outlives it.
func TestLiveConfigInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cache := bubble.Start(t, 1), filepath.Join(t.TempDir(), "web.json")
		setMode(t, c, "stored")
		var warnings atomic.Int32
		running := followWeb(t, c, webOptions{Cache: cache, OnError: func(error) { warnings.Add(1) }})
		c.Nodes[0].Kill()
		text, err := os.ReadFile(cache)
		if err := errors.Join(err, os.WriteFile(cache, []byte(strings.Replace(string(text), "stored", "edited", 1)), 0)); err != nil {
			t.Fatal(err)
		}
		late := followWeb(t, c, webOptions{Cache: cache})
		time.Sleep(2 * time.Minute)
		checkMode(t, running, "stored", "cut off")
		checkMode(t, late, "edited", "cut off")
		if n := warnings.Load(); n != 1 {
			t.Errorf("got %d warnings, want 1", n)
		}
		c.Nodes[0].Start()
		time.Sleep(15 * time.Second)
		checkMode(t, running, "stored", "<nil>")
		checkMode(t, late, "stored", "<nil>")
	})
}

// If this fails, a program loses its settings to a new, empty cluster, or misleads it with old revisions.
func TestLiveConfigInANewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		for range 20 {
			setMode(t, c, "old")
		}
		config := followWeb(t, c, webOptions{})
		c.Nodes[0].Kill()
		c.Nodes[0].Wipe()
		c.Nodes[0].Start()
		time.Sleep(30 * time.Second)
		checkMode(t, config, "old", "key_not_found")
		status, err := c.Client().RolloutStatus(t.Context(), "web/")
		if err != nil || len(status.Consumers) != 1 || status.Consumers[0].Running != 0 {
			t.Errorf("got the status %+v, %v", status, err)
		}
		setMode(t, c, "new")
		checkMode(t, config, "new", "<nil>")
	})
}

// If this fails, a value that a callback can't handle ends the program, stays in use, or shows in a report.
func TestLiveConfigCallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "swordfish")
		var config atomic.Pointer[client.LiveConfig[webSettings]]
		config.Store(followWeb(t, c, webOptions{OnChange: func(s *webSettings) error {
			if s.Mode == "hunter2" {
				panic("no way from swordfish to hunter2")
			}
			if s.Mode == "last" {
				config.Load().Close()
			}
			return nil
		}}))
		if _, err := c.Client().Put(t.Context(), "web/mode", []byte("[42]"), client.ContentType(wire.TypeJSON)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		checkMode(t, config.Load(), "swordfish", "cannot unmarshal array")
		setMode(t, c, "hunter2")
		checkMode(t, config.Load(), "swordfish", "panic")
		status, err := c.Client().RolloutStatus(t.Context(), "web/")
		if err != nil || len(status.Consumers) != 1 || status.Consumers[0].Reason != "panic: no way from <mode> to <mode>" {
			t.Errorf("got the status %+v, %v", status, err)
		}
		setMode(t, c, "last")
		setMode(t, c, "too late")
		checkMode(t, config.Load(), "last", "")
	})
}

// If this fails, a report shows a name from inside a JSON value, such as an API key.
func TestLiveConfigHidesNamesInValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type settings struct {
			Auth struct{ Owners map[string]string }
		}
		c := bubble.Start(t, 1)
		setMode(t, c, "first")
		config, err := client.FollowConfig(t.Context(), c.Connect(client.Config{}), client.ConfigOptions[settings]{
			Layers: []string{"web/"},
			Check: func(s *settings) error {
				for key, owner := range s.Auth.Owners {
					return fmt.Errorf("auth.owners gives %s to %s", key, owner)
				}
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer config.Close()
		if _, err := c.Client().Put(t.Context(), "web/auth/owners", []byte(`{"hunter2":"nobody"}`), client.ContentType(wire.TypeJSON)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		status, err := c.Client().RolloutStatus(t.Context(), "web/")
		if err != nil || len(status.Consumers) != 1 || status.Consumers[0].Reason != "auth.owners gives <auth/owners> to <auth/owners>" {
			t.Errorf("got the status %+v, %v", status, err)
		}
	})
}

// If this fails, a deferred Close hides a crash from rollouts.
func TestLiveConfigClosedByPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "good")
		orderly, crashing := followWeb(t, c, webOptions{}), followWeb(t, c, webOptions{})
		time.Sleep(time.Second)
		checkOrderly := func(want int) {
			t.Helper()
			history := c.Nodes[0].Send(t, "GET", "/v1/history?leased=true&prefix="+wire.RolloutPrefix, nil, nil)
			if got := strings.Count(string(history.Body), wire.ConsumerStopped); got != want {
				t.Errorf("%d consumers have ended in an orderly way, want %d", got, want)
			}
		}
		func() {
			defer func() { _ = recover() }()
			defer crashing.Close()
			panic("bug")
		}()
		checkOrderly(0)
		orderly.Close()
		checkOrderly(1)
	})
}

// If this fails, a program with a typo in its layers waits for the store before it says so.
func TestLiveConfigOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		c.Nodes[0].Kill()
		for want, o := range map[string]webOptions{
			"no Layers":     {},
			"slash":         {Layers: []string{"web"}},
			"twice":         {Layers: []string{"web/", "web/"}},
			"not in Layers": {Layers: []string{"web/"}, Optional: []string{"wbe/"}},
			"own report":    {Layers: []string{"rollouts/", "web/"}},
		} {
			if _, err := client.FollowConfig(t.Context(), c.Client(), o); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}
