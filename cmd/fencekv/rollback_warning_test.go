package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	failedValue      = "app/a: this value was undone in a rollout"
	overwrittenValue = "app/a: this value was overwritten before its rollout had finished"
)

// If this fails, a rollback silently gives all instances a value that only a canary has had.
func TestRollbackWarnsOfFailedRollouts(t *testing.T) {
	begin := func(c *company, keys string) *job {
		j := c.launch(inStages, keys)
		time.Sleep(10 * time.Second)
		return j
	}
	leaveStuck := func(c *company, keys string) {
		begin(c, keys).kill()
		time.Sleep(time.Minute)
	}
	for name, test := range map[string]struct {
		end     func(*company)
		warning string
	}{
		"undone": {failCanary, failedValue},
		"undone long ago": {func(c *company) {
			failCanary(c)
			for i := range 2 { // their steps push its record out
				c.launch(inStages, fmt.Sprint("other: ", i)).ends(0, "rolled out")
			}
		}, failedValue},
		"aborted": {func(c *company) {
			j := begin(c, "a: new")
			c.fencekv("rollout abort app/", "", 0, "")
			j.ends(wire.ExitRollout, "aborted")
		}, failedValue},
		"overwritten": {func(c *company) {
			leaveStuck(c, "a: new")
			c.fencekv("put app/a fix", "", 0, "")
		}, overwrittenValue},
		"overwritten, and the rest accepted": {func(c *company) {
			leaveStuck(c, "{a: new, extra: 2}")
			c.fencekv("put app/a fix", "", 0, "")
			c.fencekv("rollout accept app/", "", 0, "")
		}, overwrittenValue},
	} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(c *company) {
				test.end(c)
				h, err := c.store.Client().History(c.t.Context(), "app/a")
				if err != nil {
					c.t.Fatal(err)
				}
				c.fencekv(fmt.Sprint("rollback app/ --dry-run ", h.History[0].Revision), "", 0, test.warning)
				c.fencekv(fmt.Sprint("rollback app/ --dry-run --only ", h.Revision), "", 0, test.warning)
				c.fencekv("diff - app/ --replace-hotfix a", "a: new", 0, test.warning)
				c.namesNoFailedRollout("diff - app/", "a: two")
				c.fencekv(fmt.Sprint("rollback app/a v", h.History[0].Version), "", 0, test.warning)
				c.namesNoFailedRollout("rollback app/a v1", "")
				c.fencekv("rollback app/ --yes", "", wire.ExitUsage, "is a rollback itself")
				if h, err = c.store.Client().History(c.t.Context(), "app/a"); err != nil {
					c.t.Fatal(err)
				}
				c.fencekv(fmt.Sprint("rollback app/ --yes ", h.History[0].Revision), "", 0, test.warning) // to the copy that the first rollback wrote
			})
		})
	}
}

// If this fails, people learn to ignore the warning, because good values get it too.
func TestSuccessEndsTheRollbackWarning(t *testing.T) {
	inCompany(t, func(c *company) {
		failCanary(c)
		j := c.launch("apply - app/ --stages= --unattended=false", "a: new")
		time.Sleep(10 * time.Second)
		j.kill()
		time.Sleep(time.Minute)
		c.launch("apply - app/ --rollout", "a: new").ends(0, "rolled out")
		c.fencekv("put app/a other", "", 0, "")
		c.namesNoFailedRollout("rollback app/ --dry-run", "")
		c.namesNoFailedRollout("rollback app/a v2", "")
	})
}

// failCanary lets a rollout of a harmless value undo itself, because another key crashes the canary.
func failCanary(c *company) {
	c.launch(inStages, "{a: new, b: crash}").ends(wire.ExitRollout, "rolled back")
}

func (c *company) namesNoFailedRollout(line, stdin string) {
	c.t.Helper()
	args := append(strings.Fields(line), "--addr", strings.Join(c.store.Endpoints(), ","))
	if out, code := runSimulated(c.t.Context(), c.store, stdin, args...); code != 0 || strings.Contains(out, "did not succeed") {
		c.t.Errorf("%s exits with %d, want 0 and no warning:\n%s", line, code, out)
	}
}

// If this fails, somebody who rolls back after an automatic undo is told to bring the bad value back.
func TestSecondRollbackAdvisesNoFailedValue(t *testing.T) {
	inCompany(t, func(c *company) {
		failCanary(c)
		c.fencekv("rollback app/ --yes", "", wire.ExitUsage,
			`is a rollback itself\nNothing was changed. It has already taken back a change whose rollout did not succeed.\n`+
				`To go further back, name a revision that fencekv history lists\s*$`)

		// After a rollback to the bad value, the way out is one command.
		h, err := c.store.Client().History(c.t.Context(), "app/a")
		if err != nil {
			c.t.Fatal(err)
		}
		c.fencekv(fmt.Sprint("rollback app/ --yes ", h.History[0].Revision), "", 0, failedValue)
		c.fencekv("rollback app/ --yes", "", wire.ExitUsage, `This one undoes the rollback, and brings back what it has replaced:\n +fencekv rollback `)
	})
}
