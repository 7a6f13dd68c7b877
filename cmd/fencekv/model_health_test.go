package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// healthStories have services with a health check, which are sick but alive.
var healthStories = []func(*world){
	(*world).drawSickeningValue, (*world).drawHarmlessTrouble, (*world).drawChangeInOutage, (*world).drawCorrectionInOutage,
}

// drawCheckedFleet deploys one or two services with a health check, and returns the last.
func (w *world) drawCheckedFleet() (s *fleetService) {
	for _, name := range []string{"api", "web"}[drawFrom(w, 0, 1, 1):] {
		s = w.deploy(&fleetService{
			name: name, kind: drawFrom(w, "exec", "exec", "render", "Follow", "FollowConfig"), parallel: drawFrom(w, 1, 1, 2, 0),
			cached: w.oneIn(3), supervised: true, renamed: w.oneIn(2),
			checked: true, hangs: w.oneIn(3), startup: drawFrom(w, 0, 0, 0, slowStart),
		}, drawFrom(w, 2, 3, 3))
	}
	w.recover()
	return s
}

// drawCheckedChange returns a good change of a service, and maybe of others. It has stages unless its method is replaced.
func (w *world) drawCheckedChange(s *fleetService) *fleetChange {
	target := w.oneIn(2)
	return &fleetChange{
		layer: drawFrom(w, s.layers...), name: "color", method: drawFrom(w, "1", "1", "2", "each", "each", "each,50%"),
		above: w.oneIn(4), target: target, repeats: target,
	}
}

// sicken makes a change give errors at once or after a while.
func (w *world) sicken(c *fleetChange) {
	c.sickens, c.failsAfter = true, drawFrom(w, atStart, afterAWhile, afterAWhile)
}

// drawSickeningValue may have a broken machine too. Without a rollout the value needs a correction.
func (w *world) drawSickeningValue() {
	s := w.drawCheckedFleet()
	w.pass(checkInterval) // reports that only raise the revision may come late
	w.passQuietly(2 * checkInterval)
	c, i := w.drawCheckedChange(s), drawFrom(w, s.instances...)
	w.sicken(c)
	switch w.IntN(6) {
	case 0:
		bad := w.change(&fleetChange{layer: c.layer, name: c.name, method: "put", sickens: true, failsAfter: c.failsAfter})
		w.drawPause(2 * healthyWithin)
		c.sickens, c.failsAfter, c.corrects = false, never, true
		w.awaitSickness(bad)
	case 1:
		c.method = "rollout"
	case 2, 3:
		w.begins(&i.unwell, "the machine of "+i.name+" breaks")
	}
	w.change(c)
	w.check(func() { w.checkWatchedChange(c) })
	w.ends(&i.unwell, "the machine of "+i.name+" is repaired")
}

// drawHarmlessTrouble rolls out a good change despite single failed checks, a broken machine and a drain.
func (w *world) drawHarmlessTrouble() {
	s := w.drawCheckedFleet()
	c, i := w.drawCheckedChange(s), drawFrom(w, s.instances[0], drawFrom(w, s.instances...))
	if w.oneIn(5) {
		c.method = "rollout"
	}
	isBroken := w.oneIn(2)
	if isBroken {
		w.begins(&i.unwell, "the machine of "+i.name+" breaks")
	} else {
		c.target, c.repeats = true, true // only a target allows stops
	}
	w.begin(c)
	w.drawPause(healthBake)
	if !isBroken || c.target {
		w.drain(i, drawFrom(w, syscall.SIGTERM, syscall.SIGQUIT))
	}
	setBlips := func(blip bool) {
		w.locked(func() {
			for _, i := range w.instances("") {
				i.blip = blip
			}
		})
	}
	for !w.await(3*checkInterval, func() bool { return c.exited }) {
		setBlips(true)
	}
	setBlips(false) // a check that fails after the repair would rightly delay the healing
	w.finish(c)
	w.check(func() { w.checkWatchedChange(c) })
	w.ends(&i.unwell, "the machine of "+i.name+" is repaired")
}

// drawOutage takes the database of all services away. That alone must restart nothing, and blame no change.
func (w *world) drawOutage() *fleetService {
	s := w.drawCheckedFleet()
	before := w.countStarts()
	w.begins(&w.outage, "the database fails")
	w.passQuietly(drawFrom(w, checkInterval, checkInterval, healthyWithin))
	after, v := w.countStarts(), w.look("cfg/")
	w.check(func() {
		isWell := func(c wire.Consumer) bool { return !c.Sick }
		if after != before || slices.ContainsFunc(v.Consumers, isWell) || len(suspectedRevisions(v.Causes...)) > 0 {
			w.breaks(statusIsTrue, "an outage must only make all sick, but %d programs have started, and %s", after-before, v)
		}
	})
	return s
}

// drawChangeInOutage repeats the command of the change when the outage is over.
func (w *world) drawChangeInOutage() {
	s := w.drawOutage()
	c := w.drawCheckedChange(s)
	if w.oneIn(3) {
		w.sicken(c)
	}
	w.begin(c)
	w.pass(2 * trialTime)
	w.drawPause(healthyWithin)
	if w.oneIn(2) {
		w.restartHeldBack(c)
	}
	if !c.isBad() && w.oneIn(3) { // the outage ends at any moment of the trial
		w.ends(&w.outage, "the database is back")
		if w.finish(c).code == 0 {
			return
		}
	} else {
		w.finish(c)
		w.check(func() { w.checkUntested(c) })
		w.ends(&w.outage, "the database is back")
	}
	w.resumeAfterOutage(c)
}

// resumeAfterOutage repeats the command of an untested change, and undoes the change if it is bad.
func (w *world) resumeAfterOutage(c *fleetChange) {
	w.pass(healingTime + delivery)
	w.await(healthyWithin, w.areAllStarted)
	var isHidden bool
	w.locked(func() { isHidden = !c.sparesPartOfAService() })
	w.runAgain(c)
	switch {
	case !c.isBad():
		w.check(func() { w.checkWatchedChange(c) })
	case isHidden:
		w.check(func() { w.checkHiddenByOutage(c) })
		w.abort(c)
	default:
		w.check(func() { w.checkResumedChange(c) })
	}
}

// abort takes an untested change back, although no advice can blame it.
func (w *world) abort(c *fleetChange) {
	w.locked(func() { c.aborted = true })
	w.mustRun(fmt.Sprintf("rollout abort %s --revision %d", c.prefix(), c.revision))
}

// restartHeldBack restarts the instances that lack a change, as people do who hope to end an outage.
func (w *world) restartHeldBack(c *fleetChange) {
	w.locked(func() {
		for _, i := range w.instances(c.layer) {
			if i.current != nil && i.current.values[c.name] != c.value {
				i.last().end(stopped)
			}
		}
	})
	w.pass(restartTime + delivery)
}

// areAllStarted is called with w.mu held.
func (w *world) areAllStarted() bool {
	return !slices.ContainsFunc(w.instances(""), func(i *instance) bool {
		return i.current == nil || time.Since(i.current.from) < i.service.startup+healingTime
	})
}

// drawCorrectionInOutage moves services to a standby database, maybe after the abort of a change that didn't help.
func (w *world) drawCorrectionInOutage() {
	s := w.drawOutage()
	if w.oneIn(2) {
		c := w.change(w.drawCheckedChange(s))
		w.check(func() { w.checkUntested(c) })
		w.abort(c)
		w.drawPause(healthyWithin + healingTime)
	}
	c := w.drawCheckedChange(s)
	c.standby, c.corrects = true, true
	w.change(c)
	w.check(func() { w.checkWatchedChange(c) })
	w.ends(&w.outage, "the database is back")
}

// awaitSickness waits until all consumers are shown as sick, except for those that a canary has spared.
func (w *world) awaitSickness(bad *fleetChange) {
	for end := time.Now().Add(2 * healthyWithin); ; time.Sleep(checkInterval) {
		v := w.look(bad.layer)
		isSpared := func(c wire.Consumer) bool { return bad.failsAfter == atStart && c.State == wire.ConsumerWaiting }
		if !slices.ContainsFunc(v.Consumers, func(c wire.Consumer) bool { return !c.Sick && !isSpared(c) }) {
			return
		}
		if time.Now().After(end) {
			w.check(func() { w.breaks(statusIsTrue, "no instance works, but %s", v) })
		}
	}
}

// passQuietly lets time pass in which no instance changes its state. All must run their checks, and write nothing.
func (w *world) passQuietly(d time.Duration) {
	checks := map[*instance]int{}
	w.locked(func() {
		for _, i := range w.instances("") {
			checks[i] = i.checks
		}
	})
	before := w.reportRevisions()
	w.pass(d)
	after := w.reportRevisions()
	w.check(func() {
		if len(before) != len(checks) || !maps.Equal(before, after) {
			w.breaks(statusIsTrue, "checks with the same results have changed the reports from %v to %v", before, after)
		}
		for i, earlier := range checks {
			if n, want := i.checks-earlier, int(d/checkInterval); n < want || n > want+1 {
				w.breaks(statusIsTrue, "%s has run %d checks in %s", i.name, n, d)
			}
		}
	})
}

// reportRevisions returns when each report was last written. The renewal of its lease doesn't count.
func (w *world) reportRevisions() map[string]uint64 {
	tree, err := w.viewers["admin"].Tree(w.t.Context(), wire.RolloutPrefix)
	if err != nil {
		w.t.Fatal(err)
	}
	revisions := map[string]uint64{}
	for key, report := range tree.Keys {
		if strings.Contains(key, wire.ConsumerInfix) {
			revisions[key] = report.Revision
		}
	}
	return revisions
}

func (w *world) countStarts() (n int) {
	w.locked(func() {
		for _, i := range w.instances("") {
			n += len(i.programs)
		}
	})
	return n
}

// If this fails, a command that drains after a signal is taken for sick, which undoes a good change. Or one that
// only prints its stacks on SIGQUIT is never checked again.
func TestExecPausesHealthChecks(t *testing.T) {
	t.Parallel()
	const killAfter = 10 * time.Second // the default
	for name, tc := range map[string]struct {
		signal  syscall.Signal
		pause   time.Duration
		resumes bool
	}{
		"SIGTERM": {syscall.SIGTERM, drainTime - 2*checkInterval, false},
		"SIGQUIT": {syscall.SIGQUIT, killAfter, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				i := w.deployPlain(fleetService{name: "web", kind: "exec", checked: true}, 1).instances[0]
				checksIn := func(d time.Duration) (n int) {
					w.locked(func() { n = i.checks })
					w.pass(d)
					w.locked(func() { n = i.checks - n })
					return n
				}
				w.pass(delivery) // no check is under way now
				w.drain(i, tc.signal)
				if n := checksIn(tc.pause); n != 0 {
					w.t.Errorf("%d checks have run in the %s after the signal", n, tc.pause)
				}
				if n := checksIn(checkInterval); (n > 0) != tc.resumes {
					w.t.Errorf("then %d checks have run, want any: %t", n, tc.resumes)
				}
				if v := w.look("cfg/"); v.Counts.Refused > 0 {
					w.t.Errorf("the drain counts as a failure: %s", v)
				}
			})
		})
	}
}
