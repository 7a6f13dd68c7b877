package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const slowRollout = "apply - app/ --rollout --bake 2m "

// forEachStrategy runs a test with stages and without.
func forEachStrategy(t *testing.T, test func(c *company, line string)) {
	for name, flags := range map[string]string{"stages": "--stages 1", "all at once": "--stages="} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(c *company) { test(c, slowRollout+flags) })
		})
	}
}

// If this fails, nobody can set a flag for the minutes of a bake, and the list of servers goes stale.
func TestOtherKeysPassARollout(t *testing.T) {
	forEachStrategy(t, func(c *company, line string) {
		c.fencekv("put app/servers/dead up --ttl 30s", "", 0, "")
		j := c.launch(line, "a: new")
		time.Sleep(10 * time.Second)
		c.fencekv("put app/flag on", "", 0, "")
		c.fencekv("put app/servers/new up --ttl 1h", "", 0, "")
		c.fencekv("delete app/extra --now", "", 0, "")
		time.Sleep(30 * time.Second)
		c.have("flag=on", "w1", "w2", "w3", "w4")
		c.have("extra=1")
		c.fencekv("get app/servers/dead", "", wire.ExitNotFound, "")
		c.fencekv("rollout status app/ -o json", "", 0, `"phase": ?"baking"`)
		j.ends(0, "rolled out: 4 of 4")
		c.have("a=new", "w1", "w2", "w3", "w4")
	})
}

// If this fails, the end of a bad change takes a flag or a hotfix back, or leaves the change in the store.
func TestUndoKeepsLaterWrites(t *testing.T) {
	ends := map[string]func(*company, *job){
		"failed check": func(c *company, j *job) { c.fencekv("put app/trigger crash --now", "", 0, "") },
		"abort":        func(c *company, j *job) { c.fencekv("rollout abort app/", "", 0, "") },
		"abort after a kill": func(c *company, j *job) {
			j.kill()
			time.Sleep(25 * time.Second)
			c.fencekv("rollout abort app/", "", 0, "")
		},
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			forEachStrategy(t, func(c *company, line string) {
				j := c.launch(line, "{a: new, b: new, c: new}")
				time.Sleep(10 * time.Second)
				c.fencekv("put app/flag on", "", 0, "")
				c.fencekv("put app/b hotfix", "", 0, "")
				c.fencekv("put app/a lost --if-absent", "", wire.ExitRevisionMismatch, "") // it has only locked the key
				time.Sleep(10 * time.Second)
				end(c, j)
				<-j.done
				c.fencekv("diff - app/ --prune --exclude trigger --exit-code", "{a: old, b: hotfix, extra: 1, flag: on}", 0, "")
			})
		})
	}
}

// If this fails, a hotfix of one key of a change stops the rest of it, or the rollout overwrites the hotfix.
func TestRolloutContinuesAfterHotfix(t *testing.T) {
	for name, isKilled := range map[string]bool{"living job": false, "killed job": true} {
		t.Run(name, func(t *testing.T) {
			forEachStrategy(t, func(c *company, line string) {
				j := c.launch(line, "{a: new, b: new}")
				time.Sleep(10 * time.Second)
				c.fencekv("put app/b hotfix", "", 0, "")
				time.Sleep(10 * time.Second)
				c.have("b=hotfix", "w1", "w2", "w3", "w4")
				if isKilled {
					j.kill()
				}
				time.Sleep(6 * time.Minute)
				c.fencekv("rollout status app/ -o json", "", 0, `"phase": ?"done"`)
				c.have("a=new", "w1", "w2", "w3", "w4")
				c.have("b=hotfix", "w1", "w2", "w3", "w4")
			})
		})
	}
}

// If this fails, a pipeline keeps its lock for ten minutes after a hotfix has replaced its only key.
func TestHotfixOfAllKeysEndsRollout(t *testing.T) {
	forEachStrategy(t, func(c *company, line string) {
		j := c.launch(line, "a: new")
		time.Sleep(10 * time.Second)
		c.fencekv("put app/a hotfix", "", 0, "")
		time.Sleep(5 * time.Second)
		c.fencekv("acquire app/", "", 0, "")
		j.ends(wire.ExitRollout, "later writes have replaced all keys")
		c.have("a=hotfix", "w1", "w2", "w3", "w4")
		c.fencekv("rollout status app/", "", 0, "healthy")
	})
}

// If this fails, a hotfix that replaces one service's part of a change makes the others' part time out.
func TestHotfixTakesAServiceOutOfRollout(t *testing.T) {
	inCompany(t, func(c *company) {
		c.fencekv("apply - cfg/", "{web: {a: old}, api: {a: old}}", 0, "")
		for _, name := range []string{"web1", "web2", "api1", "api2"} {
			c.start(name, "cfg/"+name[:3]+"/")
		}
		j := c.launch("apply - cfg/ --rollout", "{web: {a: new}, api: {a: new}}")
		time.Sleep(10 * time.Second)
		c.fencekv("put cfg/api/a hotfix", "", 0, "")
		j.ends(0, "rolled out")
		c.have("a=new", "web1", "web2")
		c.have("a=hotfix", "api1", "api2")
	})
}

// If this fails, the second merge of a minute fails, or a deployment runs before the undo of a bad change.
func TestPrefixWaitsForRollout(t *testing.T) {
	inCompany(t, func(c *company) {
		first := c.launch(slowRollout+"--stages 1", "a: new")
		time.Sleep(10 * time.Second)
		second := c.launch(slowRollout+"--stages 1", "b: new")
		time.Sleep(time.Second)
		deployed := make(chan string, 1)
		c.running.Go(func() {
			store := c.store.Client()
			lease, err := store.Lock(c.t.Context(), "app/", client.LockOptions{Wait: time.Hour})
			if err != nil {
				deployed <- err.Error()
				return
			}
			status, _ := store.RolloutStatus(c.t.Context(), "app/")
			deployed <- status.Rollout.Phase
			_ = lease.Release(c.t.Context())
		})
		time.Sleep(time.Second)
		c.fencekv("put app/flag on", "", 0, "")
		c.launch(slowRollout+"--wait 0s", "c: new").ends(wire.ExitLockHeld, "for a rollout")
		first.ends(0, "rolled out")
		second.ends(0, "(?s)waiting for the rollout of app/.*rolled out")
		if phase := <-deployed; phase != wire.PhaseDone {
			c.t.Errorf("the deployment got the lock beside %q", phase)
		}
		c.have("b=new", "w1", "w2", "w3", "w4")
	})
}

// If this fails, instances run with a mix of a hotfix and old values that the tree's schema forbids.
func TestHotfixThatNeedsTheChange(t *testing.T) {
	const needsCert = `{"dependentRequired": {"tls": ["cert"]}}`
	t.Run("while instances are held back", func(t *testing.T) {
		inCompany(t, func(c *company) {
			c.fencekv("put _schema/app/@tree -", needsCert, 0, "")
			j := c.launch(slowRollout+"--stages 1", "{cert: new, a: new}")
			time.Sleep(10 * time.Second)
			c.fencekv("put app/tls on", "", wire.ExitUsage, `(?s)cert.*lack the change of the rollout of "app/"`)
			c.fencekv("put app/flag on", "", 0, "")
			c.fencekv("put app/cert other", "", 0, "")
			c.fencekv("put app/tls on", "", 0, "")
			j.ends(0, "rolled out")
			c.have("tls=on", "w1", "w2", "w3", "w4")
		})
	})
	t.Run("before an undo", func(t *testing.T) {
		inCompany(t, func(c *company) {
			c.fencekv("put _schema/app/@tree -", needsCert, 0, "")
			j := c.launch(slowRollout+"--stages=", "cert: new")
			time.Sleep(10 * time.Second)
			c.fencekv("put app/tls on", "", 0, "")
			c.fencekv("put app/trigger crash --now", "", 0, "")
			j.ends(wire.ExitUsage, `(?s)nothing was undone, so the rollout is stuck.*cert`)
			time.Sleep(time.Minute)
			c.fencekv("rollout status app/", "", wire.ExitRollout, "the store has refused")
			c.fencekv("delete app/tls", "", 0, "")
			c.fencekv("delete app/trigger", "", 0, "")
			time.Sleep(10 * time.Second)
			c.fencekv("rollout abort app/", "", 0, "")
			c.fencekv("get app/cert", "", wire.ExitNotFound, "")
		})
	})
}

// If this fails, an upgrade brings back a rollout that a later write has ended long ago, and its alert fires.
func TestLaterWriteEndsRolloutOfLastRelease(t *testing.T) {
	inCompany(t, func(c *company) {
		j := c.launch(slowRollout+"--stages= --unattended=false", "a: new")
		time.Sleep(10 * time.Second)
		j.kill()
		time.Sleep(time.Minute)
		c.fencekv("delete app/extra", "", 0, "")
		c.fencekv("rollout status app/ -o json", "", wire.ExitRollout, `"phase": ?"stuck"`)

		stored, err := c.store.Client().Get(c.t.Context(), rollouts.RecordKey("app/"))
		if err != nil {
			c.t.Fatal(err)
		}
		record := records.Decode(stored.Value, stored.Revision)
		record.AllowsWrites = false
		c.fencekv("put "+stored.Key+" -", string(record.Encode()), 0, "")
		c.fencekv("rollout status app/ -o json", "", 0, `"phase": ?"superseded"`)
	})
}
