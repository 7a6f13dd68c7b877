package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// The checks of this file know which programs work, and what the commands have returned. They read no status, and
// know none of the rules by which nodes and pipelines decide.
const (
	successIsReal   = "6, apply doesn't succeed while its change breaks an instance"
	undoHelps       = "7, an undo for sickness leaves no more instances failing"
	nextMergeHeals  = "8, with right files, one apply --take-over heals"
	failureIsUndone = "9, a failed apply --take-over leaves no bad value behind"
	orphanEnds      = "10, a rollout of apply --unattended ends without its job"
	onlyCureHurries = "11, only a cure ends the stages early"
)

// exception names a case in which an outcome may be worse than promised. docs/understand/guarantees.md lists them.
type exception string

const (
	recycledWorkers    exception = "Recycled workers"
	unprovenCure       exception = "Unproven cure"
	sharedCure         exception = "Shared cure"
	inheritedFailure   exception = "Inherited failure"
	brokenCanary       exception = "Broken canary"
	unreportedSickness exception = "Unreported sickness"
	noRecovery         exception = "No recovery"
	stuckCure          exception = "Stuck cure"
	crashLoop          exception = "Crash loop"
	falseCure          exception = "False cure"
)

var allExceptions = []exception{
	recycledWorkers, unprovenCure, sharedCure, brokenCanary, unreportedSickness, noRecovery, stuckCure, crashLoop, inheritedFailure, falseCure,
	lateFailure, writeInOutage, lostCanary, secondCanary, startInRestore, failedCanary,
}

const (
	noticedWithin = 20 * time.Second                           // three checks have failed by then
	provenAfter   = healingTime + checkTimeout + 2*time.Second // two checks have passed by then
)

// If this fails, the model excuses an outcome that users don't know of, or the guarantees name one that it doesn't count.
func TestModelHasDocumentedExceptions(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/understand/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []exception
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+) \| [\d, ]+ \|`).FindAllSubmatch(page, -1) {
		documented = append(documented, exception(row[1]))
	}
	if diff := cmp.Diff(allExceptions, documented); diff != "" {
		t.Errorf("the exceptions differ (-model +guarantees):\n%s", diff)
	}
}

// counts says how often something has happened in all stories.
type counts struct {
	mu   sync.Mutex
	seen map[string]int
}

var tally = counts{seen: map[string]int{}}

func (c *counts) add(what string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen[what] += n
}

// print writes the lines that the campaign adds up.
func (c *counts) print() {
	for _, e := range allExceptions {
		c.add("exception: "+string(e), 0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(c.seen)) {
		fmt.Printf("tally\t%d\t%s\n", c.seen[what], what)
	}
}

// checkFailedMerge is called when CI's command has failed. The instances get the time to take their turns.
func (w *world) checkFailedMerge(c *fleetChange) {
	var victim *instance
	var bad *fleetChange
	w.await(2*healthyWithin, func() bool {
		victim, bad = c.findKeptValue()
		return victim == nil || w.isLive(bad)
	})
	w.check(func() {
		tally.add("checked: promise "+failureIsUndone, 1)
		switch {
		case victim == nil, c.hasCured():
		case victim.gotAt(bad).Before(c.started):
			w.excuse(failureIsUndone, inheritedFailure)
		default:
			w.breaks(failureIsUndone, "%s was healthy, and keeps %s:\n%s", victim.name, bad.value, c.output)
		}
	})
}

// checkHealingMerge is called when CI's command for right files has ended, and no new trouble has begun meanwhile.
func (w *world) checkHealingMerge(c *fleetChange) {
	tally.add("checked: promise "+nextMergeHeals, 1)
	var behind *instance
	if c.code == 0 {
		w.await(2*healthyWithin, func() bool {
			behind = w.findUnhealed()
			return behind == nil
		})
	}
	w.check(func() {
		switch {
		case c.code == 0 && behind == nil:
		case w.hadCrashLoop(c.started):
			w.excuse(nextMergeHeals, crashLoop)
		case c.code != 0 && c.awaitsUnrecovered():
			w.excuse(nextMergeHeals, noRecovery)
		case c.code != 0 && slices.ContainsFunc(w.services, (*fleetService).hasOnlyBrokenCanaries):
			w.excuse(nextMergeHeals, brokenCanary)
		case c.code != 0 && c.hasInheritedBrokenMachine():
			w.excuse(nextMergeHeals, inheritedFailure)
		case c.code != 0 && w.hadUnreportedSickness(c.started):
			w.excuse(nextMergeHeals, unreportedSickness)
		case c.code != 0:
			w.breaks(nextMergeHeals, "the files are right, but apply has failed:\n%s", c.output)
		default:
			w.breaks(nextMergeHeals, "%s does not work with the files:\n%s", behind.name, c.output)
		}
	})
}

// The callers of the methods below hold w.mu.

func (w *world) excuse(promise string, e exception) {
	if w.repository == nil || w.repository.isStrict {
		w.breaks(promise, "this story must not need the exception %q", e)
	}
	w.tell("the exception %q applies", e)
	tally.add("exception: "+string(e), 1)
}

// checkSuccess is called when a rollout has exited with 0, or a node has finished it.
func (w *world) checkSuccess(c *fleetChange, now time.Time) {
	tally.add("checked: promise "+successIsReal, 1)
	for _, part := range c.parts() {
		isBroken := func(p *program, t time.Time) bool { return p.values.has(part) && part.sickensAt(p, t) }
		for _, i := range w.instances(c.layer) {
			if i.current != nil && i.wasAlways(now.Add(-noticedWithin), now, isBroken) && i.wasHealthyUntil(part) {
				w.breaks(successIsReal, "%s has broken %s for %s:\n%s", part.value, i.name, noticedWithin, c.output)
			}
		}
	}
}

// checkUndoHelps is called when the command of a change has failed, or a node has undone it. It compares the values
// for good, because outages and broken machines are the same with either, and pass.
func (w *world) checkUndoHelps(c *fleetChange) {
	written, undone := c.findUndo()
	if undone.IsZero() || w.hasRefusalsSince(written) {
		return
	}
	tally.add("checked: promise "+undoHelps, 1)
	var harmed []*fleetService
	var balance int
	for _, i := range w.instances(c.layer) {
		without := w.settingsAt(i.service, "", newestRevision)
		with := maps.Clone(without)
		maps.Copy(with, c.values())
		switch {
		case i.current == nil && i.last().ended.Before(written): // it was down all along, so no sickness has caused the undo
		case i.suits(with) == i.suits(without):
		case i.suits(with):
			balance++
			harmed = append(harmed, i.service)
		default:
			balance--
		}
	}
	isProven := func(s *fleetService) bool { return c.isProvenCure(s, written, undone) }
	failsBeside := func(i *instance) bool {
		return !isProven(i.service) && !i.wasAlways(undone.Add(-provenAfter), undone, (*program).worksAt)
	}
	switch {
	case balance <= 0:
	case !slices.ContainsFunc(harmed, isProven):
		w.excuse(undoHelps, unprovenCure)
	case slices.ContainsFunc(w.instances(c.layer), failsBeside):
		w.excuse(undoHelps, sharedCure)
	default:
		w.breaks(undoHelps, "the undo of %s breaks %d more instances:\n%s", c.value, balance, c.output)
	}
}

// parts returns the changes whose values the commands of c have written. A merge also has those of earlier ones
// that were undone.
func (c *fleetChange) parts() (all []*fleetChange) {
	for _, s := range c.w.writes[c.firstWrite:] {
		part := c.w.changeOf(s.value)
		if part != nil && c.values().has(part) && !slices.Contains(all, part) {
			all = append(all, part)
		}
	}
	return all
}

// findUndo returns when the values of a change were written, and when its last command has taken them back. The
// second time is zero if it has not.
func (c *fleetChange) findUndo() (written, undone time.Time) {
	if !c.isWatched() {
		return written, undone
	}
	for name, value := range c.values() {
		if c.w.valueAt(c.layer+name, newestRevision) == value {
			continue
		}
		for _, s := range c.w.writes {
			switch {
			case s.key != c.layer+name:
			case s.value == value:
				written = slices.MaxFunc([]time.Time{written, s.at}, time.Time.Compare)
			case !written.IsZero() && s.at.After(c.started):
				undone = s.at
			}
		}
	}
	return written, undone
}

func (w *world) hasRefusalsSince(t time.Time) bool {
	return slices.ContainsFunc(w.instances(""), func(i *instance) bool {
		return slices.ContainsFunc(i.failures, func(f fleetFailure) bool { return !f.at.Before(t) })
	})
}

// isProvenCure reports whether somebody who sees only health checks can tell that a service needs a change: no
// instance has worked without it since well before its write, and one works with it at the time of the undo.
func (c *fleetChange) isProvenCure(s *fleetService, written, undone time.Time) bool {
	suits := func(p *program) bool { return p.life.suits(p.values) }
	needsIt := func(p *program, t time.Time) bool { return suits(p) || !p.worksAt(t) }
	worksWithIt := func(p *program, t time.Time) bool { return suits(p) && p.worksAt(t) }
	var hasWitness bool
	for _, i := range s.instances {
		if i.suits(c.w.settingsAt(s, "", newestRevision)) || !i.wasAlways(written.Add(-noticedWithin), undone, needsIt) {
			return false
		}
		hasWitness = hasWitness || i.wasAlways(undone.Add(-provenAfter), undone.Add(-delivery), worksWithIt)
	}
	return hasWitness
}

// findKeptValue returns a formerly healthy instance that fails because it has a value of the change, and that value.
func (c *fleetChange) findKeptValue() (*instance, *fleetChange) {
	for _, part := range c.parts() {
		for _, i := range c.w.instances(c.layer) {
			isLatent := part.overloads && part.reachedAll.IsZero()
			if part.harmsInstance(i) && !isLatent && i.values().has(part) && i.wasHealthyBefore(part) {
				return i, part
			}
		}
	}
	return nil, nil
}

// hasCured reports whether an instance has the right values since it got the change, and had wrong ones before.
func (c *fleetChange) hasCured() bool {
	for _, part := range c.parts() {
		for _, i := range c.w.instances(c.layer) {
			before := i.programAt(i.gotAt(part).Add(-time.Nanosecond))
			if before != nil && !i.suits(before.values) && i.suits(i.values()) {
				return true
			}
		}
	}
	return false
}

// findUnhealed returns an instance on a working machine that lacks the files' values or doesn't work, or nil.
func (w *world) findUnhealed() *instance {
	for _, i := range w.instances(w.repository.layer) {
		if i.unwell.contains(time.Now()) {
			continue
		}
		if i.current == nil || !i.current.worksAt(time.Now()) {
			return i
		}
		for name, value := range w.repository.files {
			if i.current.values[name] != value {
				return i
			}
		}
	}
	return nil
}

// hasOnlyBrokenCanaries reports whether a service looks just like one in an outage: all instances that have
// right values are on broken machines.
func (s *fleetService) hasOnlyBrokenCanaries() (has bool) {
	for _, i := range s.instances {
		isBroken, suits := i.unwell.contains(time.Now()), i.suits(i.values())
		if suits && !isBroken {
			return false
		}
		has = has || suits
	}
	return has
}

// hasInheritedBrokenMachine reports whether a machine has broken since an earlier run gave it the change. That looks
// just like a value that is bad for this machine.
func (c *fleetChange) hasInheritedBrokenMachine() bool {
	for _, part := range c.parts() {
		for _, i := range c.w.instances(c.layer) {
			isInherited := i.values().has(part) && i.gotAt(part).Before(c.started)
			if isInherited && i.unwell.contains(time.Now()) && i.wasHealthyBefore(part) {
				return true
			}
		}
	}
	return false
}

// hadUnreportedSickness reports whether a machine broke just as it got other values, and was still within the time
// for their first check at some moment.
func (w *world) hadUnreportedSickness(at time.Time) bool {
	return slices.ContainsFunc(w.instances(""), func(i *instance) bool {
		p := i.programAt(at)
		if p == nil || at.Sub(p.from) > healthyWithin+checkInterval {
			return false
		}
		return i.unwell.contains(at) && i.unwell.contains(p.from.Add(checkInterval)) && !i.unwell.contains(p.from.Add(-noticedWithin))
	})
}

// hadCrashLoop reports whether an instance has crashed twice in the minute before some time.
func (w *world) hadCrashLoop(at time.Time) bool {
	return slices.ContainsFunc(w.instances(""), func(i *instance) bool {
		var crashes int
		for _, f := range i.failures {
			if f.at.Before(at) && at.Sub(f.at) < time.Minute {
				crashes++
			}
		}
		return crashes > 1
	})
}

func (s settings) has(c *fleetChange) bool { return s[c.name] == c.value }

// values returns those with which the instance runs, or has run last.
func (i *instance) values() settings {
	switch {
	case i.current != nil:
		return i.current.values
	case len(i.programs) > 0:
		return i.programs[len(i.programs)-1].values
	}
	return nil
}

// suits reports whether the instance can work with some values for good, if its machine and its database are up.
func (i *instance) suits(values settings) bool {
	for _, value := range values {
		if i.w.changeOf(value).harmsInstance(i) {
			return false
		}
	}
	return !i.isLockedOut(values, time.Now())
}

// gotAt returns when the instance has last gone from other values to that of a change, or the zero time.
func (i *instance) gotAt(c *fleetChange) (at time.Time) {
	for n, p := range i.programs {
		if p.values.has(c) && (n == 0 || !i.programs[n-1].values.has(c)) {
			at = p.from
		}
	}
	return at
}

// wasHealthyBefore reports whether the instance had worked for long enough to be known for it, when it got a change.
func (i *instance) wasHealthyBefore(c *fleetChange) bool {
	got := i.gotAt(c)
	return !got.IsZero() && i.wasAlways(got.Add(-provenAfter), got.Add(-time.Nanosecond), (*program).worksAt)
}

// programAt returns the program that the instance had started last at some time, or nil.
func (i *instance) programAt(t time.Time) *program {
	for _, p := range slices.Backward(i.programs) {
		isRefused := p.Over() && p.until.Equal(p.from)
		if !p.from.After(t) && !isRefused {
			return p
		}
	}
	return nil
}

// wasAlways reports whether something was true of the instance's program all the time between two moments.
func (i *instance) wasAlways(from, until time.Time, holds func(*program, time.Time) bool) bool {
	for t := until; !t.Before(from); t = t.Add(-delivery / 2) {
		if p := i.programAt(t); p == nil || !holds(p, t) {
			return false
		}
	}
	return true
}
