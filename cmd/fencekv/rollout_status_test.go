package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// podWithCheck is a consumer of app/ whose health check passes if works accepts the value of app/a.
// It returns when the store knows the result of the first check, which comes a second after the start.
func (c *company) podWithCheck(works func(value string) bool) {
	var value atomic.Value
	use := func(t *client.Tree) error {
		value.Store(string(t.Keys["app/a"].Value))
		return nil
	}
	check := func(context.Context) error {
		if !works(value.Load().(string)) {
			return errors.New("no database")
		}
		return nil
	}
	trees := c.store.Client().Follow(c.t.Context(), "app/", client.Stages(), client.Report(use), client.Health(check, 10*time.Second))
	c.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
	time.Sleep(2 * time.Second)
}

// If this fails, on-call is told that a pipeline has died, and not how to get on after an outage.
func TestStatusOfUntestedChange(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		var isUp atomic.Bool
		c.fencekv("apply - app/", "a: old", 0, "")
		for range 2 {
			c.podWithCheck(func(string) bool { return isUp.Load() })
		}
		c.fencekv("rollout status app/", "", 0, `trying +none +has not passed its health check yet: no database`)
		time.Sleep(20 * time.Second)
		c.launch("apply - app/ --rollout --stages 1", "a: new").ends(wire.ExitRollout, "can't be tested")
		for _, want := range []string{
			`untested +a service failed its health check both before and after the change`,
			`the rollout is stuck: its change is untested, because a service failed its health check`,
			`To replace the change with a correction: run apply with`,
			`To continue the rollout when the consumers work again: run the same apply again`,
		} {
			c.fencekv("rollout status app/", "", wire.ExitRollout, want)
		}
	})
}

// If this fails, status vouches for a put that has broken a service, or advises an undo during an outage.
func TestStatusSuspectsPutBeforeSickness(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		var isBroken atomic.Bool
		c.fencekv("apply - app/", "a: old", 0, "")
		c.podWithCheck(func(string) bool { return !isBroken.Load() })
		c.fencekv("put app/a leaky --reason faster", "", 0, "")
		time.Sleep(3 * time.Second)
		isBroken.Store(true)
		time.Sleep(20 * time.Second)
		c.fencekv("rollout status app/", "", wire.ExitRollout, `(?s)possible cause +app/a, written [^\n]*faster.*No undo is advised, because no rollout or canary has shown`)
		const listed = `\napp/a changed \d+s ago[^\n]*: faster \(1 failing and 0 working with it\)\n1 consumer of app/ fails`
		c.fencekv("rollout status", "", wire.ExitRollout, listed)
		c.fencekv("rollout abort app/", "", wire.ExitUsage, listed)
	})
}

// If this fails, one hiccup brings a dead password back, or status advises on-call to do that.
func TestStatusAdvisesNoUndoOfCure(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		var hiccups atomic.Bool
		c.fencekv("apply - app/", "a: dead", 0, "")
		c.podWithCheck(func(password string) bool { return password == "new" && !hiccups.Load() })
		for range 2 {
			c.podWithCheck(func(password string) bool { return password == "new" })
		}
		time.Sleep(20 * time.Second)
		job := c.launch("apply - app/ --rollout --stages 2 --bake 1m", "a: new")
		time.Sleep(10 * time.Second)
		hiccups.Store(true)
		job.ends(wire.ExitRollout, "")
		c.fencekv("get app/a", "", 0, "new")
		c.fencekv("rollout status app/", "", wire.ExitRollout, "No undo is advised, because the service has recovered with that change")
		hiccups.Store(false)
		time.Sleep(20 * time.Second)
		c.fencekv("rollout status app/", "", wire.ExitRollout, "an undo may break that service again\nTo keep it: ")
		c.launch("apply - app/ --rollout --stages 2 --bake 1m", "a: new").ends(0, "rolled out: 3 of 3")
	})
}
