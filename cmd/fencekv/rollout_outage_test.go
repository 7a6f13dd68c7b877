package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// sickPod is like pod, with a health check that always fails. It returns when the store knows that.
func (c *company) sickPod(prefix string) (stop func()) {
	ctx, stop := context.WithCancel(c.t.Context())
	check := func(context.Context) error { return errors.New("no database") }
	use := func(*client.Tree) error { return nil }
	trees := c.store.Client().Follow(ctx, prefix, client.Stages(), client.Report(use), client.Health(check, 10*time.Second))
	c.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
	time.Sleep(20 * time.Second)
	return stop
}

// If this fails, a change that a sick service can't test reaches all consumers, or that service blocks them for good.
func TestSickServiceStopsStages(t *testing.T) {
	const line, change = "apply - app/ --rollout --stages each", "{web: {a: new}, api: {a: new}}"
	stopAsUntested := func(c *company) (stopSick func()) {
		c.fencekv("apply - app/", "{web: {a: old}, api: {a: old}}", 0, "")
		c.pod("app/web/")
		c.pod("app/web/")
		stopSick = c.sickPod("app/api/")
		c.launch(line, change).ends(wire.ExitRollout, "can't be tested")
		return stopSick
	}
	t.Run("abort", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			stopAsUntested(c)
			for _, prefix := range []string{"app/", "app/web/"} {
				c.fencekv("apply - "+prefix+" --rollout --take-over=false", "b: 1", wire.ExitUsage, `To undo it: fencekv rollout abort app/ --revision \d+`)
			}
			c.fencekv("rollout abort app/", "", 0, "")
		})
	})
	t.Run("accept", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			stopAsUntested(c)
			c.fencekv("rollout accept app/", "", 0, "accepted")
		})
	})
	t.Run("stop the service", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			stopAsUntested(c)()
			time.Sleep(time.Second)
			c.launch(line, change).ends(0, "rolled out")
		})
	})
}
