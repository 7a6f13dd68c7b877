package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, whoever is on call is led to give all instances the value that has crashed the canary.
func TestFailedStagesAdviseNoAccept(t *testing.T) {
	inCompany(t, func(c *company) {
		run := func(line string) string {
			out, _ := runSimulated(c.t.Context(), c.store, "", strings.Fields(line+" --addr "+strings.Join(c.store.Endpoints(), ","))...)
			return out
		}
		j := c.launch(inStages, "a: crash")
		time.Sleep(3 * time.Second)
		j.kill()
		time.Sleep(time.Minute)
		for _, line := range []string{"rollout status app/", "rollout status app/below/", "rollout accept app/below/"} {
			if out := run(line); strings.Contains(out, "rollout accept") {
				c.t.Errorf("%s offers accept:\n%s", line, out)
			}
		}
		c.fencekv("rollout status app/", "", wire.ExitRollout, "To undo it: fencekv rollout abort app/")
		c.fencekv("rollout accept app/", "", wire.ExitUsage, "1 consumer failed with this change.*Nothing was changed")
		c.victimsAre("w1")

		out := run("rollout accept app/ " + regexp.MustCompile(`--revision \d+`).FindString(run("rollout accept app/")))
		undo := advisedUndo.FindStringSubmatch(out)
		if undo == nil || !strings.Contains(out, "with which 1 consumer failed") {
			c.t.Fatalf("accept gives no warning with an undo:\n%s", out)
		}
		c.fencekv(undo[1], "", 0, "")
		time.Sleep(time.Minute)
		c.have("a=old", "w1", "w2", "w3", "w4")
	})
}

// If this fails, a rollback looks complete although an instance is dead.
func TestUndoneStagesNameTheDead(t *testing.T) {
	for value, advice := range map[string]string{"crash": "Restart", "vanish": "Restart", "stop": "No crash is known"} {
		t.Run(value, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.launch(inStages, "a: "+value).ends(wire.ExitRollout, "(?s)rolled back: .*1 consumer ended during the rollout: w1[^,]*\n"+advice)
			})
		})
	}
}

// If this fails, consumers that wait for their stage seem to run the change.
func TestStatusShowsWhoIsHeldBack(t *testing.T) {
	inCompany(t, func(c *company) {
		j := c.launch(inStages, "a: new")
		time.Sleep(10 * time.Second)
		c.fencekv("rollout status app/", "", 0, `(?s)w2[^\n]* waiting, works +app/a \(\d+s ago\).*w1[^\n]* healthy +none`)
		j.kill()
		time.Sleep(time.Minute)
		c.fencekv("put app/extra 2", "", 0, "")
		time.Sleep(10 * time.Second)
		c.fencekv("rollout status app/", "", wire.ExitRollout, `(?s)waiting, works +app/a \(\d+s ago\).*To keep it: fencekv rollout accept`)
	})
}

// If this fails, stages that protect nobody pass without a word.
func TestUselessStages(t *testing.T) {
	inCompany(t, func(c *company) {
		for _, sizes := range []string{"3,1", "1,1", "50%,25%", "2,50%,2"} {
			c.fencekv("apply - app/ --rollout --stages "+sizes, "a: new", wire.ExitUsage, "sizes must rise")
		}
		c.launch("apply - app/ --rollout --stages 4 --bake 1s", "a: 1").ends(0, "warning: the first stage already gives the change to all")
		j := c.launch("apply - app/ --rollout --stages 10%,2 --bake 1s", "a: 3")
		if j.ends(0, "rolled out"); strings.Contains(j.out.String(), "warning") {
			c.t.Errorf("good stages get a warning:\n%s", &j.out)
		}
	})
}
