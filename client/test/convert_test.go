package client_test

import (
	"bytes"
	"log"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a program can't bind a duration, a password of digits or a flat key, or waits
// for 30 ns.
func TestConvert(t *testing.T) {
	type settings struct {
		Timeout, Retry time.Duration
		Password       string
		DB             struct{ Host string }
	}
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		put := func(key, value string) {
			if _, err := c.Client().Put(t.Context(), "web/"+key, []byte(value)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		put("timeout", "1m")
		config, err := client.FollowConfig(t.Context(), c.Connect(client.Config{}), client.ConfigOptions[settings]{
			Layers: []string{"web/"}, OnError: func(error) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer config.Close()
		put("db.host", "h")
		put("retry", "30s")
		put("PASSWORD", "123456")
		put("timeout", "30")
		want := settings{Timeout: time.Minute, Retry: 30 * time.Second, Password: "123456"}
		want.DB.Host = "h"
		if got := *config.Current(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if err := config.Err(); err == nil || !strings.Contains(err.Error(), "Timeout is a duration without a unit") {
			t.Errorf("got %v, want a refusal of Timeout", err)
		}
	})
}

// If this fails, production runs with the default password, perhaps only after a start during an outage.
func TestConvertLayers(t *testing.T) {
	type settings struct {
		PoolSize int
		Timeout  time.Duration
		DB       struct{ Password string }
	}
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		put := func(key, value string) {
			if _, err := c.Client().Put(t.Context(), key, []byte(value)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second) // the cache gets a value only after the canary's second
		}
		var changes atomic.Int64
		options := client.ConfigOptions[settings]{
			Layers: []string{"defaults/", "prod/", "site/", "empty/"}, Optional: []string{"site/", "empty/"},
			Cache:    filepath.Join(t.TempDir(), "cache"),
			OnError:  func(err error) { t.Errorf("OnError got: %v", err) },
			OnChange: func(*settings) error { changes.Add(1); return nil },
		}
		follow := func(kv *client.Client) *client.LiveConfig[settings] {
			config, err := client.FollowConfig(t.Context(), kv, options)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(config.Close)
			return config
		}
		put("defaults/db/password", "changeme")
		put("defaults/timeout", "30000000000")
		put("defaults/pool_size", "5")
		put("prod/DB/PASSWORD", "real")
		live := follow(c.Connect(client.Config{}))
		options.OnError, options.OnChange = func(error) {}, nil
		options.Optional = nil // so the store has no document for later starts
		expect := func(password string, changed int64) {
			t.Helper()
			cached := follow(c.Connect(client.Config{}))
			defer cached.Close()
			if a, b := live.Current().DB.Password, cached.Current().DB.Password; a != password || b != password {
				t.Errorf("got %q, and %q from the cache, want %q", a, b, password)
			}
			if changes.Load() != changed {
				t.Errorf("OnChange ran %d times, want %d", changes.Load(), changed)
			}
		}
		expect("real", 0)

		// These writes change only the layer of a key, and not the document.
		put("prod/pool_size", "5")
		expect("real", 0)
		put("site/db/password", "changeme")
		expect("changeme", 1)
	})
	if !strings.Contains(logged.String(), "PoolSize is not set") {
		t.Errorf("the log has no warning about PoolSize:\n%s", &logged)
	}
}

// If this fails, a tree binds in another way than FollowConfig.
func TestTreeConvert(t *testing.T) {
	tree := client.Tree{Keys: map[string]client.TreeKey{"a/timeout": {Value: []byte("30")}, "b/timeout": {Value: []byte("30s")}}}
	for name, bind := range map[string]func(string, any) error{"Decode": tree.Decode, "Convert": tree.Convert} {
		var got struct{ Timeout time.Duration }
		if err := bind("a/", &got); err == nil {
			t.Errorf("%s takes 30 for %s", name, got.Timeout)
		}
		if err := bind("b/", &got); err != nil || got.Timeout != 30*time.Second {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
