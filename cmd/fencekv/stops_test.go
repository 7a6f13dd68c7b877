package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// inEmptyCompany runs a test with the first values of app/, and no consumer.
func inEmptyCompany(t *testing.T, test func(*company)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - app/", "a: old", 0, "")
		test(c)
	})
}

// recycleDuring launches a pipeline. Until that ends, it replaces one pod of app/ after each life.
func (c *company) recycleDuring(life time.Duration, line, stdin string) *job {
	stop := c.pod("app/")
	j := c.launch(line, stdin)
	for {
		time.Sleep(life)
		stop()
		time.Sleep(time.Second)
		if j.alive.Err() != nil {
			return j
		}
		stop = c.pod("app/")
	}
}

// If this fails, a target bakes the same instances again, or gives a change to further ones without a bake.
func TestTargetBakesOnlyForNewConsumers(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		bakes := func(line, stdin string, want int) {
			j := c.launch(line+" --bake 5s", stdin)
			j.ends(0, "rolled out")
			if got := strings.Count(j.out.String(), "baking for"); got != want {
				t.Errorf("%d bakes, want %d:\n%s", got, want, &j.out)
			}
		}
		c.pod("app/")
		bakes("apply "+c.target("a: 1"), "", 1)
		bakes("apply "+c.target("a: 2", "repeat-trial: false"), "", 1)
		bakes("apply - app/", "a: 3", 1)
		c.pod("app/")
		bakes("apply "+c.target("a: 4"), "", 2)
		for range 3 {
			c.pod("app/")
		}
		bakes("apply "+c.target("a: 5"), "", 3)
	})
}

// If this fails, a cron task undoes a good change.
func TestTargetAllowsTasks(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		c.pod("app/")
		c.recycleDuring(3*time.Second, "apply "+c.target("a: new", "bake: 20s"), "").ends(0, "rolled out")
		c.recycleDuring(3*time.Second, "apply - app/ --bake 20s", "a: newer").ends(0, "rolled out")
	})
}

// If this fails, a value that makes a liveness probe stop its service spreads, or extends the timeout.
func TestTargetUndoesValueThatStopsService(t *testing.T) {
	inCompany(t, func(c *company) {
		began := time.Now()
		c.launch("apply "+c.target("{a: stop, extra: 1}", "bake: 20s", "rollout-timeout: 70s"), "").
			ends(wire.ExitRollout, "(?s)w1 .* has stopped with the new values.*liveness probe.*the old values are back")
		if took := time.Since(began); took < 90*time.Second || took > 102*time.Second {
			t.Errorf("the rollout took %s, want the timeout, one bake and at most one more life", took)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if others := strings.ReplaceAll(strings.Join(c.victims, ""), "w1", ""); others != "" {
			t.Errorf("the value has also reached %s", others)
		}
	})
}

// If this fails, a deployment shortens a bake, or undoes a good change whose bake is longer than its timeout.
func TestSuccessorFinishesLongBake(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		stop := c.pod("app/")
		time.Sleep(5 * time.Minute)
		j := c.launch("apply "+c.target("a: new", "rollout-timeout: 10s"), "")
		time.Sleep(50 * time.Second)
		c.pod("app/")
		stop()
		began := time.Now()
		j.ends(0, "(?s)has been healthy for 1m0s.*undone after 1m10s.*rolled out")
		if strings.Contains(j.out.String(), "warning") {
			t.Errorf("one deployment of one instance gets a warning:\n%s", &j.out)
		}
		if took := time.Since(began); took < time.Minute || took > 70*time.Second {
			t.Errorf("the rollout ended %s after the deployment, want one bake", took)
		}
	})
}

// If this fails, a second run skips a bake that the first has not finished, and so spreads a bad value.
func TestResumedTargetNeedsSurvivor(t *testing.T) {
	inCompany(t, func(c *company) {
		line := "apply " + c.target("{a: stop, extra: 1}", "bake: 20s", "rollout-timeout: 10s")
		j := c.launch(line, "")
		time.Sleep(20 * time.Second)
		j.kill()
		time.Sleep(20 * time.Second)
		c.launch(line, "").ends(wire.ExitRollout, "(?s)w1 .* has stopped with the new values.*the old values are back")
		time.Sleep(10 * time.Second)
		c.have("a=old", "w1", "w2", "w3", "w4")
	})
}

// If this fails, a stage that skips its bake skips its check too.
func TestStageWithoutBakeRunsCheck(t *testing.T) {
	inEmptyCompany(t, func(c *company) {
		c.pod("app/")
		runs := filepath.Join(t.TempDir(), "runs")
		c.launch("apply "+c.target("a: new", "bake: 1s")+" --check echo>>"+runs, "").ends(0, "rolled out")
		if lines, err := os.ReadFile(runs); len(lines) != 4 {
			t.Errorf("%d checks, want two for the bake and one for each later stage: %v", len(lines), err)
		}
	})
}
