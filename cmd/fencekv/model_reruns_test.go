package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, CI's retry gets a bad value through, or a broken machine holds up a value that it has never had.
func TestModelReruns(t *testing.T) {
	t.Parallel()
	for name, tell := range fixedReruns {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				w.newRepository("cfg/web/", "each")
				w.repository.isStrict = true
				tell(w)
			})
		})
	}
}

var fixedReruns = map[string]func(*world){
	"the canary recovers slowly": func(w *world) {
		bad := w.undoWithSlowRecovery(2 * time.Minute)
		w.finishMerge(w.rerun())
		w.expectEnd(bad, wire.ExitRollout, "waiting for web1 to recover", "the old values are back")
	},
	"the next merge has the same value": func(w *world) {
		w.undoWithSlowRecovery(2 * time.Minute)
		next := w.finishMerge(w.merge(&fleetChange{name: "color"}))
		w.expectEnd(next, wire.ExitRollout, "waiting for web1 to recover", "the old values are back")
	},
	"the canary never recovers": func(w *world) {
		bad := w.undoWithSlowRecovery(time.Hour)
		writes := w.countWrites()
		w.rerun()
		w.pass(noticedWithin)
		w.mustRun("put " + bad.layer + "shape hotfix") // the waiting job holds no lock
		w.finishMerge(bad)
		w.expectEnd(bad, wire.ExitRollout, "web1 worked until", "stop its consumer", "fencekv rollout status cfg/web/")
		if n := w.countWrites() - writes; n != 1 {
			w.t.Errorf("the store has %d further writes, want only the hotfix", n)
		}
		w.stop(w.services[0].instances[0], true)
		w.expectEnd(w.finishMerge(w.rerun()), 0, "rolled out")
	},
	"another value": func(w *world) {
		w.undoWithSlowRecovery(time.Hour)
		w.checkHealingMerge(w.finishMerge(w.merge(&fleetChange{name: "limit"})))
	},
	"a take-over writes the value again": func(w *world) {
		web := w.deployChecked(2)
		bad := w.merge(&fleetChange{name: "limit", sickens: true, failsAfter: afterAWhile, spares: web.instances[1]})
		w.pass(checkInterval)
		w.killPipeline(bad)
		w.finish(bad)
		w.pass(afterAWhile + noticedWithin)
		w.strike(&web.instances[0].unwell, "the reconnect of web1", healthyWithin)
		next := w.finishMerge(w.merge(&fleetChange{name: "color"}))
		w.expectEnd(next, wire.ExitRollout, "waiting for web1 to recover", "the old values are back")
	},
	"a refusal during an outage": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig", checked: true}, 2)
		w.repository.stages = "rollout"
		w.begins(&w.outage, "the database fails")
		bad := w.merge(&fleetChange{name: "limit", failsAfter: atStart, spares: web.instances[0]})
		w.pass(checkInterval)
		w.killPipeline(bad) // it has undone the change, and waits for the instances
		w.rerun()
		w.ends(&w.outage, "the database is back")
		w.expectEnd(w.finishMerge(bad), wire.ExitRollout, "web2 refused the values", "the old values are back")
	},
	"right after an abort": func(w *world) {
		web := w.deployChecked(3)
		good := w.merge(&fleetChange{name: "color"})
		w.pass(noticedWithin)
		w.killPipeline(good)
		w.finish(good)
		w.await(time.Minute, func() bool { return good.exited })
		w.holdUp(web.instances[0], 2*time.Second) // it misses the abort
		w.mustRun(fmt.Sprintf("rollout abort %s --revision %d", good.layer, good.revision))
		w.pass(time.Second)
		w.locked(func() { good.flags = "--replace-hotfix color" })
		w.rerun()
		w.pass(noticedWithin)
		w.check(func() {
			if n := good.victims(); n != 1 {
				w.breaks(stagesHoldBack, "%s has reached %d instances in stage 1:\n%s", good.value, n, good.output)
			}
		})
		w.checkHealingMerge(w.finishMerge(good))
	},
}

// undoWithSlowRecovery merges a value that breaks only the canary, which then stays sick for a time after the undo.
func (w *world) undoWithSlowRecovery(d time.Duration) *fleetChange {
	web := w.deployChecked(2)
	bad := w.merge(&fleetChange{name: "limit", sickens: true, failsAfter: afterAWhile, spares: web.instances[1]})
	w.pass(afterAWhile + healingTime)
	w.strike(&web.instances[0].unwell, "the reconnect of web1", d)
	return w.finishMerge(bad)
}

// holdUp delays all messages from and to an instance.
func (w *world) holdUp(i *instance, d time.Duration) {
	w.locked(func() { i.last().pause.until.Store(new(time.Now().Add(d))) })
}

func (w *world) countWrites() (n int) {
	w.pass(delivery)
	w.locked(func() { n = len(w.writes) })
	return n
}

// expectEnd checks how the last command of a change has ended.
func (w *world) expectEnd(c *fleetChange, code int, texts ...string) {
	w.t.Helper()
	w.locked(func() {
		lacks := func(text string) bool { return !strings.Contains(c.output, text) }
		if c.code != code || slices.ContainsFunc(texts, lacks) {
			w.t.Errorf("got exit code %d, want %d and %q in:\n%s", c.code, code, texts, c.output)
		}
	})
}

// The callers of the methods below hold w.mu.

// findUnrecovered returns when an instance got a value with which it has stopped working, if it has not worked since.
// Otherwise it returns the zero time.
func (i *instance) findUnrecovered(name, value string) (got time.Time) {
	fails := func(p *program, t time.Time) bool { return !p.worksAt(t) }
	for n, p := range i.programs {
		isNew := n > 0 && p.values[name] == value && i.programs[n-1].values[name] != value
		if !isNew || i.wasAlways(p.from.Add(-noticedWithin), p.from.Add(-time.Nanosecond), fails) {
			continue
		}
		for _, next := range i.programs[n:] {
			if next.values[name] != value && i.wasAlways(next.from, time.Now(), fails) {
				return p.from
			}
		}
	}
	return got
}

// awaitsUnrecovered reports whether the command of a merge has written nothing, because an instance has not recovered
// from one of its values.
func (c *fleetChange) awaitsUnrecovered() bool {
	for name, value := range c.values() {
		isUndone := c.w.valueAt(c.layer+name, newestRevision) != value
		isVictim := func(i *instance) bool { return !i.findUnrecovered(name, value).IsZero() }
		if isUndone && slices.ContainsFunc(c.w.instances(c.layer), isVictim) {
			return !strings.Contains(c.output, " applied")
		}
	}
	return false
}

// wasHealthyUntil is wasHealthyBefore for a value that may have been undone, and written again.
func (i *instance) wasHealthyUntil(c *fleetChange) bool {
	got := i.findUnrecovered(c.name, c.value)
	if got.IsZero() {
		return i.wasHealthyBefore(c)
	}
	return i.wasAlways(got.Add(-provenAfter), got.Add(-time.Nanosecond), (*program).worksAt)
}
