package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The times of docs/reference/rollouts.md.
const (
	checkInterval = 5 * time.Second
	checkTimeout  = 3 * time.Second
	healthyWithin = time.Minute
	sickeningTime = 3 * checkInterval
	healingTime   = 2 * checkInterval
)

const (
	afterAWhile = 20 * time.Second // a sickening value has its effect
	slowStart   = 40 * time.Second
	drainTime   = 30 * time.Second

	healthBake    = afterAWhile + 4*checkInterval
	healthTimeout = 3 * time.Minute // of a rollout

	healthCommand = "health" // the --health of exec and render
)

// period is a time of trouble. The zero value is empty.
type period struct {
	from, until time.Time // until is zero while it lasts
}

func (p period) contains(t time.Time) bool {
	return !p.from.IsZero() && !t.Before(p.from) && (p.until.IsZero() || t.Before(p.until))
}

// trouble is something that may come and go.
type trouble []period

func (all trouble) contains(t time.Time) bool {
	return slices.ContainsFunc(all, func(p period) bool { return p.contains(t) })
}

// noticeTime returns how long a service that has stopped working may count as healthy.
func (s *fleetService) noticeTime() time.Duration {
	if s.hangs {
		return sickeningTime + checkTimeout + delivery
	}
	return sickeningTime + delivery
}

// checkHealth is the health check of all kinds of consumers.
func (l *life) checkHealth(ctx context.Context) error {
	var passes bool
	l.w.locked(func() {
		l.checks++
		passes = l.current != nil && l.current.worksAt(time.Now())
		if passes && l.failsByChance() {
			passes = false
			l.current.failedChecks = append(l.current.failedChecks, time.Now())
		}
		l.blip = false
	})
	if passes {
		return nil
	}
	if l.service.hangs {
		<-ctx.Done()
	}
	return errors.New("HTTP status 503")
}

// begins starts some trouble, and waits until the store must know of it.
func (w *world) begins(periods *trouble, what string) {
	w.locked(func() {
		w.tell("%s", what)
		*periods = append(*periods, period{from: time.Now()})
	})
	w.pass(sickeningTime + checkTimeout + delivery)
}

// ends lets some trouble end, unless it has done so already.
func (w *world) ends(periods *trouble, what string) {
	w.locked(func() {
		for n, p := range *periods {
			if p.contains(time.Now()) {
				w.tell("%s", what)
				(*periods)[n].until = time.Now()
			}
		}
	})
}

// drain asks an instance to stop. Its program fails all checks from now on, and exits after drainTime.
func (w *world) drain(i *instance, signal syscall.Signal) {
	w.locked(func() {
		l, p := i.last(), i.current
		switch {
		case !i.isUp() || p == nil:
			return
		case i.service.kind == "exec":
			l.signals <- proc.Signal{Number: signal}
			time.AfterFunc(drainTime, func() { w.locked(p.endDrain) })
		case l.stopping != nil:
			l.stopping()
			time.AfterFunc(drainTime, func() { w.locked(func() { l.end(stopped) }) })
		default: // render and Follow don't wait for their program
			l.end(stopped)
			return
		}
		w.tell("  %s drains after the signal %d", i.name, signal)
		p.draining.from = time.Now()
	})
}

// The callers of the methods below hold w.mu.

// endDrain ends the command of exec, unless a change has replaced it.
func (p *program) endDrain() {
	if !p.Over() {
		p.exit(0)
		p.life.end(stopped)
	}
}

// worksAt reports whether the program serves its users at some time.
func (p *program) worksAt(t time.Time) bool {
	w, s := p.life.w, p.life.service
	ready, needsDatabase := p.from.Add(s.startup), true
	for _, value := range p.values {
		c := w.changeOf(value)
		if c.sickensAt(p, t) {
			return false
		}
		if c != nil && c.standby {
			needsDatabase = false
		}
	}
	if needsDatabase && w.outage.contains(t) || p.life.isLockedOut(p.values, t) {
		return false
	}
	return !t.Before(ready) && !p.draining.contains(t) && !p.life.unwell.contains(t)
}

// sickensAt reports whether a change, which may be nil, keeps a program that has it from working at some time.
func (c *fleetChange) sickensAt(p *program, t time.Time) bool {
	if !c.harmsInstance(p.life.instance) || !c.sickens || c.flaps {
		return false
	}
	since := p.from.Add(p.life.service.startup)
	if c.overloads {
		since = c.reachedAll
	}
	return !since.IsZero() && t.Sub(since) >= c.failsAfter-atStart
}

// noteLoad is called when a program gets its values. A value may harm its service only once all instances have it.
func (w *world) noteLoad(p *program) {
	for _, value := range p.values {
		c := w.changeOf(value)
		if c == nil || !c.overloads || c.victim != p.life.service || !c.reachedAll.IsZero() {
			continue
		}
		lacksIt := func(i *instance) bool { return i != p.life.instance && !i.values().has(c) }
		if !slices.ContainsFunc(c.victim.instances, lacksIt) {
			w.tell("  %s now overloads %s", value, c.victim.name)
			c.reachedAll = time.Now()
		}
	}
}

// isLockedOut reports whether the database refuses the password among some values.
func (i *instance) isLockedOut(values settings, t time.Time) bool {
	rotated, c := i.service.rotated, i.w.changeOf(values["password"])
	if rotated.IsZero() || t.Before(rotated) {
		return false
	}
	return c == nil || !c.rotates
}

// wasEver reports whether the program has worked, or has not, at any moment of the last d. A drain stops that clock.
func (p *program) wasEver(works bool, d time.Duration) bool {
	end := time.Now()
	if p.draining.contains(end) {
		end = p.draining.from.Add(-time.Nanosecond)
	}
	for t := end; end.Sub(t) <= d && !t.Before(p.from); t = t.Add(-delivery / 5) {
		if p.worksAt(t) == works {
			return true
		}
	}
	return false
}

// checkHealthReport compares what a status says about a consumer with how its program has worked.
func (w *world) checkHealthReport(v view, c wire.Consumer, l *life) {
	wasLately := func(works bool, d time.Duration) bool {
		return slices.ContainsFunc(l.programs, func(p *program) bool {
			return (!p.Over() || !w.isKnown(p.until, l.ending == killed)) && p.wasEver(works, d)
		})
	}
	switch {
	case c.HasCheck != l.service.checked:
		w.breaks(statusIsTrue, "the report of %s is wrong about its health check: %s", l.name, v)
	case !c.HasCheck:
	case c.State == wire.ConsumerHealthy && !wasLately(true, l.service.noticeTime()):
		w.breaks(statusIsTrue, "%s does not work, but %s", l.name, v)
	case c.Sick && l.ending == "" && !wasLately(false, healingTime+delivery) && !slices.ContainsFunc(l.programs, (*program).hasJustFailedCheck):
		w.breaks(statusIsTrue, "%s works, but %s", l.name, v)
	}
}

// wasSickBefore reports whether an instance is no use as a canary for a change, while others may be.
func (i *instance) wasSickBefore(c *fleetChange) bool {
	if i.w.outage.contains(time.Now()) {
		return false
	}
	gotInOutage := func(p *program) bool { return p.values[c.name] == c.value && i.w.outage.contains(p.from) }
	return i.unwell.contains(c.written) || slices.ContainsFunc(i.programs, gotInOutage)
}

// checkOnlyCanaries checks that a change in stages has not got past its first one.
func (w *world) checkOnlyCanaries(c *fleetChange) {
	if !c.isStaged() {
		return
	}
	places := c.places(strings.Split(c.method, ",")[:1])
	if c.repeats { // no process has ended, so no place needs a successor
		places /= 2
	}
	for _, i := range w.instances(c.layer) {
		if i.wasSickBefore(c) {
			places++
		}
	}
	if c.victims() > places || len(c.stages) > 1 {
		w.breaks(stagesHoldBack, "%s has reached %d instances and stage %d, with %d canaries", c.value, c.victims(), len(c.stages), places)
	}
}

// checkWatchedChange is for a change during which nothing has happened that may fail a good one.
func (w *world) checkWatchedChange(c *fleetChange) {
	promise := adviceHeals
	if c.corrects {
		promise = correctionArrives
	}
	switch {
	case !c.isBad() && (c.code != 0 || !w.isLive(c)):
		w.breaks(promise, "the rollout of %s has failed:\n%s", c.value, c.output)
	case !c.isBad():
	case c.code == 0 || w.isLive(c):
		w.breaks(stagesHoldBack, "the pipeline has left %s in the store:\n%s", c.value, c.output)
	case !strings.Contains(c.output, "fails its health check"):
		w.breaks(statusIsTrue, "the pipeline doesn't say why %s has failed:\n%s", c.value, c.output)
	default:
		w.checkOnlyCanaries(c)
	}
}

// checkResumedChange is for the second run of a bad change. Instances work without the change, so that run must abort it.
func (w *world) checkResumedChange(c *fleetChange) {
	w.checkOnlyCanaries(c)
	if c.code == 0 || w.isLive(c) {
		w.breaks(adviceHeals, "the pipeline must abort %s:\n%s", c.value, c.output)
	}
}

// checkUntested is for a change during an outage that it doesn't end.
func (w *world) checkUntested(c *fleetChange) {
	w.checkOnlyCanaries(c)
	if c.code == 0 || !w.isLive(c) || !strings.Contains(c.output, "can't be tested") {
		w.breaks(adviceHeals, "an outage must leave %s untested:\n%s", c.value, c.output)
	}
}

// sparesPartOfAService reports whether some service has instances both with and without the change.
func (c *fleetChange) sparesPartOfAService() bool {
	hasIt := func(i *instance) bool { return i.current != nil && i.current.values[c.name] == c.value }
	return slices.ContainsFunc(c.w.instances(c.layer), func(i *instance) bool {
		return !hasIt(i) && slices.ContainsFunc(i.service.instances, hasIt)
	})
}

// checkHiddenByOutage is for a bad change that whole services have got during an outage. None of their instances can
// show that the outage is over, so the change stays untested. The advice must not vouch for it, and must name the way out.
func (w *world) checkHiddenByOutage(c *fleetChange) {
	w.checkUntested(c)
	if strings.Contains(c.output, "healthy with the same keys") || !strings.Contains(c.output, "the change may be bad too") {
		w.breaks(adviceHeals, "the pipeline must say that %s may be bad:\n%s", c.value, c.output)
	}
}
