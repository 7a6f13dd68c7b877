package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

const repeating = inStages + " --repeat-trial"

// If this fails, a value that ends consumers without a word passes, or costs more than one further instance.
func TestSecondEndFailsRollout(t *testing.T) {
	for value, victims := range map[string][]string{"crash": {"w1"}, "vanish": {"w1", "w1"}} {
		t.Run(value, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.launch(repeating, "a: "+value).ends(wire.ExitRollout, "(?s)the rollout failed: w1.*the old values are back")
				time.Sleep(time.Minute)
				c.victimsAre(victims...)
				c.have("a=old", "w1", "w2", "w3", "w4")
			})
		})
	}
}

// If this fails, whoever has lost a good change to a deployment doesn't learn how to avoid that.
func TestSilentEndNamesRepeatTrial(t *testing.T) {
	inCompany(t, func(c *company) {
		for value, isNamed := range map[string]bool{"crash": false, "vanish": true, "stop": true} {
			j := c.launch(inStages, "a: "+value)
			j.ends(wire.ExitRollout, "the old values are back")
			if strings.Contains(j.out.String(), "pass --repeat-trial=true") != isNamed {
				t.Errorf("after %s, the option must be named: %t\n%s", value, isNamed, &j.out)
			}
			time.Sleep(time.Minute)
		}
	})
}

// pod starts a consumer that nobody restarts. Its end is orderly.
func (c *company) pod(prefix string) (stop func()) {
	ctx, stop := context.WithCancel(c.t.Context())
	trees := c.store.Client().Follow(ctx, prefix, client.Stages(), client.Report(func(*client.Tree) error { return nil }))
	c.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
	time.Sleep(time.Second)
	return stop
}

// inPods runs a test with three pods of app/web/, and one of app/api/.
func inPods(t *testing.T, nodes int, test func(c *company, web []func())) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, nodes)
		c.fencekv("apply - app/", "{web: {a: old}, api: {a: old}}", 0, "")
		c.pod("app/api/")
		test(c, []func(){c.pod("app/web/"), c.pod("app/web/"), c.pod("app/web/")})
	})
}

// If this fails, a deployment or a scale-in undoes a good change, or shortens its bake.
func TestGoodChangeOutlastsDeployment(t *testing.T) {
	const line = "apply - app/web/ --stages 1,2 --bake 20s"
	operations := map[string]func(*company, []func()){
		"stop first": func(c *company, web []func()) {
			for _, stop := range web {
				stop()
				time.Sleep(time.Second)
				c.pod("app/web/")
			}
		},
		"start first": func(c *company, web []func()) {
			for _, stop := range web {
				c.pod("app/web/")
				stop()
			}
		},
		"scale in": func(_ *company, web []func()) {
			web[0]()
			web[1]()
		},
	}
	for name, operate := range operations {
		for stage := range 3 {
			t.Run(name, func(t *testing.T) {
				inPods(t, 1, func(c *company, web []func()) {
					j := c.launch(line, "a: new")
					time.Sleep(time.Duration(15+20*stage) * time.Second)
					began := time.Now()
					operate(c, web)
					j.ends(0, "rolled out")
					if strings.Contains(j.out.String(), "a consumer ") {
						t.Errorf("the consumer that has ended is not named:\n%s", &j.out)
					}
					if took, least := time.Since(began), time.Duration(2-stage)*20*time.Second; took < least {
						t.Errorf("the rollout ended %s after the operation began, want %s or more", took, least)
					}
				})
			})
		}
	}
}

// If this fails, a new leader or a second run forgets the option or the successor.
func TestSuccessorOutlastsLeaderAndPipeline(t *testing.T) {
	inPods(t, 3, func(c *company, web []func()) {
		j := c.launch("apply - app/web/ --stages 1 --unattended=false", "a: new")
		time.Sleep(5 * time.Second)
		web[0]()
		time.Sleep(time.Second)
		stop := c.pod("app/web/")
		time.Sleep(5 * time.Second)
		j.kill()
		c.store.Leader().Kill()
		time.Sleep(40 * time.Second)
		j = c.launch("apply - app/web/ --stages 1 --repeat-trial=false --rollout-timeout 10s", "a: new")
		time.Sleep(5 * time.Second)
		stop()
		j.ends(wire.ExitRollout, "(?s)1 of 1 consumer in this stage healthy, 2 in later stages.*has stopped, so the stage waits.*the rollout failed")
	})
}

// If this fails, nobody is told that a whole service has ended with a change, or that it has never seen its new value.
func TestServiceWithoutConsumers(t *testing.T) {
	inPods(t, 1, func(c *company, web []func()) {
		j := c.launch("apply - app/ --rollout --stages= --bake 20s --rollout-timeout 30s", "{web: {a: new}, api: {a: new}}")
		time.Sleep(5 * time.Second)
		for _, stop := range web {
			stop()
		}
		j.ends(0, "(?s)3 consumers stopped with the change.*rolled out: 1 of 1")
		c.launch("apply - app/ --rollout", "{web: {a: newer}, api: {a: newer}}").ends(0, "warning: no consumer has tried app/web/a\nrolled out: 1 of 1")
	})
}

// If this fails, whoever is on call looks for instances that were gone before the rollout.
func TestUndoNamesNobodyWhoEndedBefore(t *testing.T) {
	inCompany(t, func(c *company) {
		tree, err := c.store.Client().Tree(c.t.Context(), "app/")
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			r := c.store.Client().NewReporter(client.ReporterOptions{Name: "deleted", Prefixes: []string{"app/"}, Stages: true})
			r.Refused(tree, context.DeadlineExceeded)
			r.Close()
			time.Sleep(time.Second)
		}
		time.Sleep(7 * time.Minute)
		c.launch(inStages, "a: stop").ends(wire.ExitRollout, "1 consumer ended during the rollout: w1")
	})
}

// If this fails, a cluster that has skipped releases gives a bad change to all consumers until somebody finalizes it.
func TestRolloutAtAnOldLevel(t *testing.T) {
	for _, level := range []uint64{fsm.Level3, fsm.Level5} {
		t.Run(fmt.Sprint(level), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCompany(t, 3, bubble.AmongPeersOf(level))
				c.fencekv("put app/a old", "", 0, "")
				for _, name := range []string{"w1", "w2", "w3"} {
					c.start(name, "app/")
				}
				const line = "apply - app/ --rollout --bake 15s"
				c.launch(line, "a: crash").ends(wire.ExitRollout, "the old values are back")
				c.victimsAre("w1")
				c.launch(line, "a: new").ends(0, "rolled out: 3 of 3")
			})
		})
	}
}

// If this fails, a cluster that isn't finalized stores less than it was asked to, or doesn't name the cure.
func TestRequestsAboveTheLevel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 3, bubble.AmongPeersOf(fsm.Level2))
		c.fencekv("put app/a old", "", 0, "")
		c.fencekv("put app/a new", "", 0, "")
		for _, line := range []string{"apply - app/", "put app/a 1 --type string", "rollback app/ --yes"} {
			c.fencekv(line, `a: "1"`, wire.ExitServer, "needs cluster level 3.*fencekv upgrade finalize")
		}
		c.fencekv("get app/a", "", 0, "^new")
		c.fencekv("rollback app/a --yes", "", 0, "")
		c.fencekv("export app/", "", 0, "^a: old")
	})
}
