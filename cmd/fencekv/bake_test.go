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

// recycled starts a consumer of app/ that stops in good order after each life, and starts again after a pause. Its
// health check gets the value of app/a, and the number of the check in this life.
func (c *company) recycled(life, pause time.Duration, passes func(value string, check int64) bool) {
	store := c.store.Client()
	c.running.Go(func() {
		for c.t.Context().Err() == nil {
			var value atomic.Value
			var checks atomic.Int64
			use := func(t *client.Tree) error {
				value.Store(string(t.Keys["app/a"].Value))
				return nil
			}
			check := func(context.Context) error {
				if !passes(value.Load().(string), checks.Add(1)) {
					return errors.New("status 503")
				}
				return nil
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), life)
			for range store.Follow(ctx, "app/", client.Stages(), client.Report(use), client.Health(check, 0)) {
			}
			cancel()
			select {
			case <-time.After(pause):
			case <-c.t.Context().Done():
			}
		}
	})
	time.Sleep(7 * time.Second)
}

func alwaysPasses(string, int64) bool { return true }

// takes checks that a pipeline which has just begun ends within some bounds.
func (j *job) takes(least, most time.Duration) {
	j.t.Helper()
	began := time.Now()
	<-j.done
	if took := time.Since(began); took < least || took > most {
		j.t.Errorf("the pipeline took %s, want %s to %s:\n%s", took, least, most, &j.out)
	}
}

// If this fails, a service with recycled workers gets no change, or one that nobody has run for the time of a bake.
func TestHealthyTimeAddsUp(t *testing.T) {
	for name, test := range map[string]struct {
		workers            int
		pause, least, most time.Duration
	}{
		"one worker":    {1, time.Second, defaultBake, 3 * defaultBake},
		"three workers": {3, time.Second, 2 * defaultBake, 6 * defaultBake},
		"a cron task":   {1, 80 * time.Second, defaultBake, defaultBake + 10*time.Second}, // between two runs, its service has ended
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				for range test.workers {
					c.recycled(20*time.Second, test.pause, alwaysPasses)
				}
				j := c.launch("apply "+c.target("a: new"), "")
				j.takes(test.least, test.most)
				j.ends(0, "rolled out")
			})
		})
	}
}

// If this fails, a change times out because some of the recycled workers are always starting.
func TestStartingWorkersHoldUpNoStage(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		for range 8 {
			c.recycled(25*time.Second, time.Second, func(_ string, check int64) bool { return check > 2 })
		}
		c.launch("apply - app/", "a: new").ends(0, "rolled out")
	})
}

// If this fails, a value passes although a liveness probe stops each process that has it.
func TestStopsBeforeFirstPassFailChange(t *testing.T) {
	for _, flag := range []string{"", " --rollout"} {
		t.Run("apply"+flag, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				c.recycled(20*time.Second, 15*time.Second, func(value string, _ int64) bool { return value == "old" })
				c.launch("apply - app/ --rollout-timeout 2m"+flag, "a: new").ends(wire.ExitRollout, "(?s)has stopped with the new values.*the old values are back")
			})
		})
	}
}

// If this fails, a batch job undoes a good change by coming to its end, or apply doesn't name that job.
func TestJobEndsDuringBake(t *testing.T) {
	for name, test := range map[string]struct {
		flags   string
		servers int
		most    time.Duration
		says    string
	}{
		"alone":                 {"", 0, 70 * time.Second, "rolled out"},
		"beside a service":      {"", 2, 130 * time.Second, "rolled out: 2 of 2"},
		"as the only canary":    {" --stages 1", 2, 210 * time.Second, "rolled out: 2 of 2"},
		"in a required rollout": {" --rollout", 2, 130 * time.Second, "rolled out: 2 of 2"},
		"with a target":         {"target", 2, 130 * time.Second, "rolled out: 2 of 2"},
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				c.fencekv("put jobs/a own", "", 0, "")
				time.AfterFunc(20*time.Second, c.layeredPod("job", "jobs/", "app/"))
				for range test.servers {
					c.pod("app/")
				}
				line := "apply - app/" + test.flags
				if test.flags == "target" {
					line = "apply " + c.target("a: new")
				}
				j := c.launch(line, "a: new")
				j.takes(time.Duration(min(test.servers+1, 2))*defaultBake, test.most)
				j.ends(0, test.says)
				j.ends(0, "stopped.*job|job.*stopped")
			})
		})
	}
}

// If this fails, a value that fails every second check reaches all workers, because none lives to fail three.
func TestFailedChecksAddUp(t *testing.T) {
	for name, test := range map[string]struct {
		flapsWith map[string]bool
		code      int
		says      string
	}{
		"only with the change": {map[string]bool{"new": true}, wire.ExitRollout, "while the consumers without the change have passed"},
		"with all values":      {map[string]bool{"old": true, "new": true}, 0, "rolled out"},
	} {
		t.Run(name, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				for range 3 {
					c.recycled(20*time.Second, time.Second, func(value string, check int64) bool { return !test.flapsWith[value] || check%2 == 1 })
				}
				c.launch("apply - app/", "a: new").ends(test.code, test.says)
			})
		})
	}
}
