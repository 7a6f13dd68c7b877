package client_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// flakyDatabase is the check of a program that can't work in the mode "bad".
type flakyDatabase struct {
	back   atomic.Int64 // in Unix nanoseconds
	checks atomic.Int32
}

func (d *flakyDatabase) leaveFor(away time.Duration) { d.back.Store(time.Now().Add(away).UnixNano()) }

func (d *flakyDatabase) options() webOptions {
	check := func(s *webSettings) error {
		d.checks.Add(1)
		if time.Now().UnixNano() < d.back.Load() {
			return errors.New("the database is away")
		}
		if s.Mode == "bad" {
			return errors.New("wrong password")
		}
		return nil
	}
	return webOptions{Layers: []string{"web/"}, Check: check, RetryCheckFor: 20 * time.Second, OnError: func(error) {}}
}

func checkState(t *testing.T, c *bubble.Cluster, want string) wire.Consumer {
	t.Helper()
	status, err := c.Client().RolloutStatus(t.Context(), "web/")
	if err != nil || len(status.Consumers) != 1 || status.Consumers[0].State != want {
		t.Fatalf("got the status %+v, %v, want one consumer that is %s", status, err, want)
	}
	return status.Consumers[0]
}

// If this fails, a short outage of a database undoes a hotfix, or a long one keeps it out until the next write.
func TestLiveConfigRetriesCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "first")
		var db flakyDatabase
		config := followWeb(t, c, db.options())

		db.leaveFor(3 * time.Second)
		setMode(t, c, "hotfix")
		checkState(t, c, wire.ConsumerTrying)
		checkMode(t, config, "first", "away")
		time.Sleep(8 * time.Second)
		checkState(t, c, wire.ConsumerHealthy)
		checkMode(t, config, "hotfix", "<nil>")

		db.leaveFor(10 * time.Minute)
		db.checks.Store(0)
		setMode(t, c, "second")
		time.Sleep(18 * time.Second)
		checkState(t, c, wire.ConsumerTrying)
		time.Sleep(2 * time.Second)
		checkState(t, c, wire.ConsumerRefused)
		time.Sleep(11 * time.Minute)
		checkState(t, c, wire.ConsumerHealthy)
		checkMode(t, config, "second", "<nil>")
		if n := db.checks.Load(); n > 60 {
			t.Errorf("got %d checks in ten minutes", n)
		}
	})
}

// If this fails, a busy prefix hides a bad value or gets the blame for it, or its checks never end.
func TestLiveConfigRetriesOfABadValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "first")
		var db flakyDatabase
		config := followWeb(t, c, db.options())
		checkIdle := func(when string) {
			t.Helper()
			db.checks.Store(0)
			time.Sleep(2 * time.Minute)
			if n := db.checks.Load(); n > 0 {
				t.Errorf("got %d checks %s", n, when)
			}
		}

		time.Sleep(time.Second) // the store learns that the first values work
		setMode(t, c, "bad")
		bad := checkState(t, c, wire.ConsumerTrying).Revision
		for _, value := range []string{"a", "b", "c"} {
			time.Sleep(5 * time.Second)
			if _, err := c.Client().Put(t.Context(), "web/other", []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		// A canary gets the later writes only after its refusal, and they have their own retries.
		if got := checkState(t, c, wire.ConsumerTrying).Failed; got != bad {
			t.Errorf("it blames revision %d, want %d", got, bad)
		}
		time.Sleep(25 * time.Second)
		checkMode(t, config, "first", "<nil>") // after a second refusal, it gets them without the bad value
		setMode(t, c, "corrected")
		time.Sleep(time.Second) // its probation
		checkState(t, c, wire.ConsumerHealthy)
		checkIdle("after the correction")

		setMode(t, c, "bad")
		c.Nodes[0].Kill()
		time.Sleep(time.Second)
		checkIdle("without a store, which may have undone the change")
		c.Nodes[0].Start()
		time.Sleep(time.Minute)
		checkState(t, c, wire.ConsumerRefused)
		config.Close()
		checkIdle("after Close")
	})
}

// If this fails, a program that starts a moment before its database fails, or one with a bad value hangs.
func TestLiveConfigRetriesAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		setMode(t, c, "first")
		var db flakyDatabase
		db.leaveFor(3 * time.Second)
		config, err := client.FollowConfig(t.Context(), c.Client(), db.options())
		if err != nil {
			t.Fatal(err)
		}
		checkMode(t, config, "first", "<nil>")
		config.Close()

		setMode(t, c, "bad")
		began := time.Now()
		_, err = client.FollowConfig(t.Context(), c.Client(), db.options())
		if took := time.Since(began).Truncate(time.Second); err == nil || err.Error() != "wrong password" || took != 20*time.Second {
			t.Errorf("got %v after %s, want the refusal after 20s", err, took)
		}
	})
}
