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
// for 30 ns without a word.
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
		follow := func(convert bool, warnings chan error) *client.LiveConfig[settings] {
			config, err := client.FollowConfig(t.Context(), c.Connect(client.Config{}), client.ConfigOptions[settings]{
				Layers: []string{"web/"}, Convert: convert, OnError: func(err error) { warnings <- err },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(config.Close)
			return config
		}
		put("timeout", "30")
		plainWarnings, warnings := make(chan error, 10), make(chan error, 10)
		plain, converted := follow(false, plainWarnings), follow(true, warnings)
		put("db.host", "h")
		for _, got := range []chan error{plainWarnings, warnings} {
			if len(got) != 1 || !strings.Contains((<-got).Error(), "Timeout is a duration without a unit") {
				t.Error("want one warning about Timeout")
			}
		}
		put("retry", "30s")
		put("PASSWORD", "123456")
		if got := *plain.Current(); got != (settings{Timeout: 30}) || plain.Err() == nil {
			t.Errorf("without Convert, got %+v and %v", got, plain.Err())
		}
		want := settings{Timeout: 30, Retry: 30 * time.Second, Password: "123456"}
		want.DB.Host = "h"
		if got := *converted.Current(); got != want {
			t.Errorf("got %+v and %v, want %+v", got, converted.Err(), want)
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
			time.Sleep(time.Second)
		}
		var changes atomic.Int64
		options := client.ConfigOptions[settings]{
			Layers: []string{"defaults/", "prod/", "site/", "empty/"}, Optional: []string{"site/", "empty/"}, Convert: true,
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

// If this fails, a tree binds in another way than FollowConfig, or floods the log.
func TestTreeConvert(t *testing.T) {
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	tree := client.Tree{Keys: map[string]client.TreeKey{"a/timeout": {Value: []byte("30")}, "b/timeout": {Value: []byte("30s")}}}
	var got struct{ Timeout time.Duration }
	for range 2 {
		if err := tree.Decode("a/", &got); err != nil || got.Timeout != 30 {
			t.Errorf("got %+v, %v", got, err)
		}
	}
	if strings.Count(logged.String(), "without a unit") > 1 { // none in a second run of the test
		t.Errorf("the warning is repeated:\n%s", &logged)
	}
	if err := tree.Convert("b/", &got); err != nil || got.Timeout != 30*time.Second {
		t.Errorf("got %+v, %v", got, err)
	}
}
