package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// layeredPod is like pod, for a consumer with layers.
func (c *company) layeredPod(name string, layers ...string) (stop func()) {
	ctx, stop := context.WithCancel(c.t.Context())
	app, caller, flags := &cli.App{Stderr: new(strings.Builder)}, &cli.Caller{Client: c.store.Client()}, &follow.ConsumerFlags{Prefix: layers}
	reporter := flags.NewReporter(app, caller, name)
	c.running.Go(func() {
		defer reporter.Close()
		for tree := range flags.Follow(ctx, app, caller, &client.Tree{}) {
			reporter.Trying(tree)
			reporter.Healthy(tree)
		}
	})
	time.Sleep(time.Second)
	return stop
}

// checkedPod plays a consumer of app/ with a health check, which fails while app/a is "sick". It knows no stages.
func (c *company) checkedPod(name string) {
	store := c.store.Client()
	r := wire.ConsumerReport{Name: name, Prefixes: []string{"app/"}, HasCheck: true}
	report, err := store.Register("rollouts/app/@consumers/"+name, []byte("{}"), client.RegisterOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.running.Go(func() {
		defer report.Close()
		for tree, err := range store.Follow(c.t.Context(), "app/") {
			if err != nil {
				continue
			}
			r.Revision, r.Sick = tree.Revision, string(tree.Keys["app/a"].Value) == "sick"
			if r.Sick {
				r.State, r.Reason = wire.ConsumerRefused, "fails its health check: status 503"
			} else {
				r.State, r.Reason, r.Running = wire.ConsumerHealthy, "", tree.Revision
			}
			value, _ := json.Marshal(r)
			report.Update(value)
		}
	})
	time.Sleep(time.Second)
}

// says checks how often the output of a pipeline that has ended has a text.
func (j *job) says(times int, text string) {
	j.t.Helper()
	if got := strings.Count(j.out.String(), text); got != times {
		j.t.Errorf("the pipeline said %q %d times, want %d:\n%s", text, got, times, &j.out)
	}
}

// If this fails, a sick consumer seems to refuse its values, or nobody learns why a change can't be tested.
func TestApplyNamesSickness(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		const sickness = "web1 fails its health check: status 503"
		c.checkedPod("web1")
		c.launch("apply - app/ --rollout", "a: sick").ends(wire.ExitRollout, "the rollout failed: "+sickness+"\nthe old values are back")
		c.fencekv("put app/a sick", "", 0, "")
		time.Sleep(time.Second)
		c.fencekv("rollout status app/", "", wire.ExitRollout, `web1 +refused +none +fails its health check: status 503`)
		c.launch("apply - app/ --rollout", "b: new").ends(wire.ExitRollout, "fail for other reasons\n"+sickness+"\nNothing was undone")
	})
}

// If this fails, "healthy" seems to say more than the pipeline can know.
func TestApplySaysWhatItCannotNotice(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		const unchecked, short = "notices only crashes and refusals", "Bake for at least 30s"
		runs := 0
		apply := func(flags string) *job {
			runs++
			j := c.launch("apply - app/ --rollout "+flags, fmt.Sprint("a: v", runs))
			j.ends(0, "rolled out")
			return j
		}
		c.layeredPod("api1", "app/")
		c.layeredPod("api2", "app/")
		j := apply("--stages 1 --bake 10s")
		j.says(1, unchecked+" of 2 consumers without a health check, in the service of api1")
		j.says(0, short)
		apply("").says(1, unchecked)
		apply("--check true").says(0, unchecked)

		c.checkedPod("web1")
		j = apply("--bake 29s")
		j.says(1, unchecked+" of 2 consumers")
		j.says(1, short)
		apply("--bake 30s").says(0, short)
	})
}

// If this fails, a worker that outlasts the bake hides that the change keeps stopping the servers.
func TestApplyNamesWhoStopped(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		c.layeredPod("worker", "app/")
		stop := c.layeredPod("server", "app/")
		j := c.launch("apply "+c.target("a: new", "stages: []"), "")
		for range 3 {
			time.Sleep(10 * time.Second)
			stop()
			time.Sleep(time.Second)
			stop = c.layeredPod("server", "app/")
		}
		j.ends(0, `(?s)note: 1 consumer stopped with the change: server \S+ \(3 times\).*rolled out`)
	})
}

// If this fails, a job that has outlasted a bake undoes a good change by coming to its end.
func TestPassedJobMayEnd(t *testing.T) {
	for name, test := range map[string]struct{ deployment, end time.Duration }{
		"in the second stage":             {end: 90 * time.Second},
		"in the last stage":               {end: 150 * time.Second},
		"while another service bakes too": {deployment: 30 * time.Second, end: 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				c.fencekv("put jobs/a own", "", 0, "")
				endJob := c.layeredPod("job", "jobs/", "app/")
				stopCanary := c.pod("app/")
				for range 11 {
					c.pod("app/")
				}
				j := c.launch("apply "+c.target("a: new"), "")
				if test.deployment > 0 {
					time.Sleep(test.deployment)
					stopCanary()
					c.pod("app/")
				}
				time.Sleep(test.end)
				endJob()
				j.ends(0, "rolled out: 12 of 12")
				if test.deployment == 0 {
					j.says(0, "so the stage waits")
				}
			})
		})
	}
}
