package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// failuresToUndo is how many checks a canary must fail in the bake. They need not come in a row.
const failuresToUndo = 3

// drawFlappingValue rolls out a value that fails every second health check, which makes nobody sick.
func (w *world) drawFlappingValue() {
	s := w.drawCheckedFleet()
	c := w.drawCheckedChange(s)
	c.method = drawFrom(w, "1", "each", defaultStages, defaultStages)
	if c.method == defaultStages {
		c.plain, c.repeats = true, true
	}
	w.change(makeFlap(c))
	w.check(func() { w.checkFlappingChange(c) })
	w.recover()
}

func makeFlap(c *fleetChange) *fleetChange {
	c.sickens, c.flaps, c.failsAfter = true, true, atStart
	return c
}

// drawFlakyChecks rolls out a good value while some checks fail by accident, and counts how often that undoes it.
// The service is new, which is the worst case, because no instance has reported such failures yet.
func (w *world) drawFlakyChecks() {
	web := w.deployPlain(fleetService{name: "web", kind: drawFrom(w, "exec", "FollowConfig"), checked: true}, 3)
	percent, bake := drawFrom(w, 1, 5), drawFrom(w, defaultBake, 5*time.Minute)
	w.locked(func() { web.flakiness = percent })
	c := w.change(&fleetChange{layer: web.own(), name: "color", method: defaultStages, repeats: true, bake: bake, plain: bake == defaultBake})
	w.check(func() {
		web.flakiness = 0
		kind := fmt.Sprintf("%d %% flaky checks and a bake of %s", percent, bake)
		tally.add("checked: a good change with "+kind, 1)
		switch {
		case c.code == 0:
		case w.hasFailedChecksAlone(c):
			tally.add("false undo: "+kind, 1)
		case w.hasSickenedByChance(c):
			tally.add("false undo for three failures in a row: "+kind, 1)
		default:
			w.breaks(adviceHeals, "the rollout of %s has failed:\n%s", c.value, c.output)
		}
	})
	w.recover()
}

// The callers of the methods below hold w.mu.

// failsByChance reports whether the present check of a working program fails all the same.
func (l *life) failsByChance() bool {
	isFlaky := l.service.flakiness > 0 && l.w.randomFor(fmt.Sprint(l.name, " check ", l.checks)).IntN(100) < l.service.flakiness
	flaps := false
	for _, value := range l.current.values {
		c := l.w.changeOf(value)
		flaps = flaps || c.harmsInstance(l.instance) && c.flaps
	}
	return l.blip || isFlaky || flaps && l.checks%2 == 0
}

// hasFailedChecksAlone reports whether a change looks just like one that fails some checks: an instance has failed
// enough of them with it, and none that was held back has failed that many with its values, or got sick.
func (w *world) hasFailedChecksAlone(c *fleetChange) bool {
	_, undone := c.findUndo()
	for _, s := range w.services {
		var with, without bool
		for _, i := range s.instances {
			isHeldBack := i.gotAt(c).IsZero()
			for _, p := range i.programs {
				if isHeldBack {
					without = without || p.hasFailedChecks(c.written, undone.Add(-checkTimeout-delivery))
				} else if p.values.has(c) {
					with = with || len(p.failedChecks) >= failuresToUndo
				}
			}
		}
		if with && !without {
			return true
		}
	}
	return false
}

// hasSickenedByChance reports whether a program that works with a change has failed three checks in a row.
func (w *world) hasSickenedByChance(c *fleetChange) bool {
	return slices.ContainsFunc(w.services, func(s *fleetService) bool {
		return s.has(func(p *program) bool {
			for n := 2; n < len(p.failedChecks); n++ {
				if p.values.has(c) && p.failedChecks[n].Sub(p.failedChecks[n-2]) < sickeningTime-delivery {
					return true
				}
			}
			return false
		})
	})
}

// hasFailedChecks reports whether the program ran between two moments, and had failed enough checks by the second.
func (p *program) hasFailedChecks(from, until time.Time) bool {
	if p.Over() && p.until.Before(from) {
		return false
	}
	return len(p.failedChecks) >= failuresToUndo && p.failedChecks[failuresToUndo-1].Before(until)
}

// hasJustFailedCheck reports whether a working program may still count as sick.
func (p *program) hasJustFailedCheck() bool {
	return slices.ContainsFunc(p.failedChecks, func(at time.Time) bool { return time.Since(at) < healingTime+delivery })
}

// checkFlappingChange is for a change whose canary has failed every second check, while nothing else has failed.
func (w *world) checkFlappingChange(c *fleetChange) {
	switch {
	case w.isLive(c):
		w.breaks(stagesHoldBack, "%s is left in the store:\n%s", c.value, c.output)
	case !c.orphaned && !strings.Contains(c.output, "while the consumers without the change have passed: "):
		w.breaks(statusIsTrue, "the pipeline doesn't say why %s has failed:\n%s", c.value, c.output)
	default:
		w.checkOnlyCanaries(c)
	}
}
