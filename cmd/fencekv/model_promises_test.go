package main

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The promises of docs/understand/guarantees.md. The checks follow from that page, and share no code with the
// judgement of the nodes.
const (
	statusIsTrue      = "1, status never says something false"
	crashesShow       = "2, a service that keeps crashing since a change is not healthy"
	stagesHoldBack    = "3, a bad value reaches only the instances that its stage admits"
	correctionArrives = "4, a correction always gets through"
	adviceHeals       = "5, an earlier failure undoes no change, and advice heals"
)

// How long the store may take to learn of something.
const (
	delivery = 500 * time.Millisecond
	expiry   = client.DefaultTTL + 2*time.Second // of the report of a consumer that has died without a word
	election = 12 * time.Second                  // until all have found the next leader
)

// check runs checks with w.mu held, and ends the story once a promise is broken.
func (w *world) check(checks func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	checks()
	if w.broken {
		w.t.FailNow()
	}
}

// view is a status that somebody has read.
type view struct {
	*wire.RolloutStatus
	viewer string
}

func (v view) String() string {
	text := fmt.Sprintf("%s sees %s as %s at revision %d", v.viewer, v.Prefix, v.State, v.StoreRevision)
	for _, c := range v.Consumers {
		text += fmt.Sprintf("\n  %s is %s with %d without %d, and ran %d without %d, %d crashes: %s",
			c.Name, c.State, c.Revision, c.Held, c.Running, c.RunningHeld, c.Crashes, c.Reason)
	}
	for _, c := range v.Causes {
		text += fmt.Sprintf("\n  cause found: %t, suspects %d, undo %v, abort %v: %s", c.Found, suspectedRevisions(c), c.Undo, c.Rollout, c.NoUndo)
	}
	return text
}

func suspectedRevisions(causes ...wire.Cause) (revisions []uint64) {
	for _, c := range causes {
		for _, s := range c.Suspects {
			revisions = append(revisions, s.Revision)
		}
	}
	return revisions
}

// undone returns the revisions that the advice takes back under a prefix.
func (v view) undone(prefix string) (revisions []uint64) {
	for _, c := range v.Causes {
		for _, u := range c.Undo {
			if strings.HasPrefix(u.Prefix, prefix) {
				revisions = append(revisions, u.Only...)
			}
		}
		if c.Rollout != nil && strings.HasPrefix(c.Rollout.Prefix, prefix) {
			revisions = append(revisions, c.Rollout.Revision)
		}
	}
	slices.Sort(revisions)
	return slices.Compact(revisions)
}

func (v view) agreesWith(other view) bool {
	return v.StoreRevision == other.StoreRevision && v.Counts == other.Counts && slices.Equal(v.undone("cfg/"), other.undone("cfg/"))
}

// look checks what each viewer sees under a prefix, and returns the view of the administrator.
func (w *world) look(prefix string) view {
	all := w.lookAs("admin", prefix)
	if strings.HasPrefix(prefix, "cfg/") {
		less := w.lookAs("oncall", prefix)
		if all.agreesWith(less) || all.agreesWith(w.lookAs("admin", prefix)) { // time alone can change a status
			w.check(func() { w.checkFewerRights(all, less) })
		}
	}
	return all
}

func (w *world) lookAs(viewer, prefix string) view {
	s, err := w.viewers[viewer].RolloutStatus(w.t.Context(), prefix)
	if err != nil {
		w.t.Fatal(err)
	}
	v := view{s, viewer}
	w.check(func() {
		if time.Since(w.failover) < election { // the model's own watch may lag then
			return
		}
		for _, c := range v.Consumers {
			w.checkConsumer(v, c)
		}
		w.checkCounts(v)
		w.checkCrashLoops(v)
		if w.expectsRules() {
			w.checkBlame(v)
			w.checkSuspects(v)
			w.checkRestoreIsNamed(v)
			w.checkCaches()
		}
	})
	return v
}

// awaitAllClear is for a fleet that works with the values of the store. It reads the list from which doctor,
// the alerts and the console take their states.
func (w *world) awaitAllClear() {
	for end := time.Now().Add(forgiveness); ; time.Sleep(max(time.Second, (forgiveness-time.Until(end))/4)) {
		all, err := w.viewers["admin"].Rollouts(w.t.Context())
		if err != nil {
			w.t.Fatal(err)
		}
		i := slices.IndexFunc(all.Trees, func(t wire.FollowedTree) bool {
			return t.State != wire.RolloutHealthy && t.State != wire.RolloutUnwatched
		})
		if i < 0 {
			return
		}
		if v := w.look(all.Trees[i].Prefix); time.Now().After(end) {
			w.check(func() { w.breaks(statusIsTrue, "all instances work, but %s", v) })
		}
	}
}

// forgiveness is how long a crash may count against an instance that works again.
const forgiveness = 11 * time.Minute

// The callers of the methods below hold w.mu.

func (w *world) breaks(promise, format string, args ...any) {
	if !w.broken {
		w.t.Errorf("broken promise %s: %s", promise, fmt.Sprintf(format, args...))
		w.tell("THE PROMISE IS BROKEN")
		w.broken = true
	}
}

// knownAt returns when the store must know of something that has happened.
func (w *world) knownAt(at time.Time, silent bool) time.Time {
	delay := delivery
	if silent || at.Sub(w.failover).Abs() < election { // a last word may get lost then
		delay = expiry
	}
	if led := w.failover.Add(election); at.Before(led) && at.Add(delay).After(w.failover) {
		at = led
	}
	return at.Add(delay)
}

func (w *world) isKnown(at time.Time, silent bool) bool {
	return time.Now().After(w.knownAt(at, silent))
}

// seemsUp reports whether the store may take a consumer for alive at some time.
func (l *life) seemsUp(at time.Time) bool {
	return l.ending == "" || at.Before(l.w.knownAt(l.ended, l.ending == killed))
}

// shows reports whether a program has all values under a prefix as of a revision. Values from its other
// prefixes may be older or newer.
func (p *program) shows(prefix string, revision uint64, without ...uint64) bool {
	w, s := p.life.w, p.life.service
	for name, value := range w.settingsAt(s, prefix, revision, without...) {
		if layer := w.layerOf(p.values[name]); p.values[name] != value && (layer == "" || strings.HasPrefix(layer, prefix)) {
			return false
		}
	}
	return true
}

func (s *fleetService) has(matches func(*program) bool) bool {
	return slices.ContainsFunc(s.instances, func(i *instance) bool { return slices.ContainsFunc(i.programs, matches) })
}

func (w *world) checkConsumer(v view, c wire.Consumer) {
	l := w.lifeOf(c.StartedMs)
	if l == nil {
		w.breaks(statusIsTrue, "there is no consumer %s, but %s", c.Name, v)
		return
	}
	lie := func(truth string) { w.breaks(statusIsTrue, "%s %s, but %s", l.name, truth, v) }
	// Without lasting names, nobody can tell which instance of a service has restarted.
	isSame := func(i *instance) bool { return i == l.instance || l.service.renamed || l.service.kind == "Follow" }
	ran := func(p *program) bool {
		return isSame(p.life.instance) && p.hasWorked() && p.shows(v.Prefix, c.Running, c.RunningHeld...)
	}
	if c.Running != 0 && !l.service.has(ran) {
		lie("has never worked with the revision that it is said to have run")
	}
	w.checkHealthReport(v, c, l)
	if c.Sick { // that is no failure of a process
		return
	}
	switch c.State {
	case wire.ConsumerHealthy:
		revision := v.StoreRevision
		if c.Revision < w.restored && !w.refusesRestore(l.service) { // nothing else shows which keys a restore has changed
			revision = c.Revision
		}
		var failed []uint64 // a rollout judges its own change, if the status says that earlier writes have failed
		if r := v.Rollout; r != nil && r.Phase != wire.PhaseDone && r.Phase != wire.PhaseRolledBack && slices.ContainsFunc(v.Canaries, func(c wire.Canary) bool { return c.Failing }) {
			failed = slices.DeleteFunc(slices.Clone(c.Held), func(write uint64) bool { return write >= r.Revision })
		}
		runs := func(p *program) bool {
			return (!p.Over() || !w.isKnown(p.until, l.ending == killed)) && p.shows(v.Prefix, revision, failed...)
		}
		if !l.seemsUp(time.Now()) || !slices.ContainsFunc(l.programs, runs) {
			lie("does not run with the current values")
		}
	case wire.ConsumerRefused:
		if !slices.ContainsFunc(l.service.instances, func(i *instance) bool { return len(i.failures) > 0 }) {
			lie("belongs to a service that has never failed")
		}
	case wire.ConsumerLost, wire.ConsumerGone, wire.ConsumerDropped:
		hasFailed := func(i *instance) bool { return isSame(i) && len(i.failures) > 0 }
		if !slices.ContainsFunc(l.service.instances, hasFailed) && l.ended.Sub(w.failover).Abs() > election {
			lie("has never failed")
		}
	}
}

// checkCounts checks that each instance that runs is listed, and none twice.
func (w *world) checkCounts(v view) {
	if time.Since(w.restoredAt) < client.DefaultTTL { // it has ended all reports
		return
	}
	least, most, listed := map[*fleetService]int{}, map[*fleetService]int{}, map[*fleetService]int{}
	for _, i := range w.instances(v.Prefix) {
		for _, l := range i.lives {
			if l == i.last() || l.seemsUp(time.Now()) {
				most[i.service]++
			}
		}
		exits := len(i.failures) > 0 && !w.isKnown(i.failures[len(i.failures)-1].at, false)
		seemsRestart := i.service.kind == "Follow" && time.Since(i.last().started) < client.DefaultTTL/2 // of a namesake
		if i.isUp() && w.isKnown(i.last().runsFrom(), false) && !exits && !seemsRestart {
			least[i.service]++
		}
	}
	for _, c := range v.Consumers {
		if l := w.lifeOf(c.StartedMs); l != nil {
			listed[l.service]++
		}
	}
	for _, s := range w.services {
		if listed[s] < least[s] {
			w.breaks(statusIsTrue, "an instance of %s runs and is not listed: %s", s.name, v)
		} else if listed[s] > most[s] {
			w.breaks(statusIsTrue, "an instance of %s counts twice: %s", s.name, v)
		}
	}
}

// checkFewerRights compares what the administrator and the person on call see of the same state.
func (w *world) checkFewerRights(all, less view) {
	for _, revision := range suspectedRevisions(less.Causes...) {
		if slices.ContainsFunc(w.writes, func(s storedWrite) bool { return s.revision == revision && !strings.HasPrefix(s.key, "cfg/") }) {
			w.breaks(statusIsTrue, "a change of passwords is shown: %s", less)
		}
	}
	switch {
	case all.ClockMs != less.ClockMs:
	case !slices.Equal(all.undone("cfg/"), less.undone("")):
		w.breaks(adviceHeals, "the advice differs: %s\n%s", all, less)
	case all.Counts != less.Counts || len(all.Causes) > 0 && len(less.Causes) == 0:
		w.breaks(statusIsTrue, "the views differ: %s\n%s", all, less)
	}
}

// crashesOf returns how many failures because of a change the store must know. An orderly stop clears them.
func (i *instance) crashesOf(c *fleetChange) (n int) {
	for _, f := range i.failures {
		cleared := slices.ContainsFunc(i.lives, func(l *life) bool { return l.ending == stopped && l.ended.After(f.at) })
		if f.cause == c && !cleared && i.w.isKnown(f.at, f.silent) {
			n++
		}
	}
	return n
}

// loopLength returns how many crashes make a loop. Two silent ones may be two deployments.
func (s *fleetService) loopLength() int {
	if s.isFollower() {
		return 3
	}
	return 2
}

func (w *world) checkCrashLoops(v view) {
	for _, i := range w.instances(v.Prefix) {
		for _, value := range w.settingsAt(i.service, v.Prefix, v.StoreRevision) {
			c := w.changeOf(value)
			if c.isBad() && w.isLive(c) && !i.retired && i.crashesOf(c) >= i.service.loopLength() && v.State == wire.RolloutHealthy {
				w.breaks(crashesShow, "%s has failed %d times with %s, but %s", i.name, i.crashesOf(c), value, v)
			}
		}
	}
}

// looksGuilty reports whether a consumer of a good change has begun to fail after it, as far as the store can tell.
func (w *world) looksGuilty(c *fleetChange) bool {
	for _, i := range w.instances(c.layer) {
		for _, f := range i.failures {
			if w.knownAt(f.at, f.silent).After(c.written) && !w.hasBegunBefore(i, f, c) {
				return true
			}
		}
	}
	return false
}

// hasBegunBefore reports whether a failure of an instance only continues one that was known before a change. If the
// change replaces a suspect, a defect looks just like a second bad value.
func (w *world) hasBegunBefore(i *instance, f fleetFailure, c *fleetChange) bool {
	known := map[*instance]int{} // one crash of another instance may be an accident
	for _, sibling := range i.service.instances {
		for _, earlier := range sibling.failures {
			same := f.cause != nil && earlier.cause == f.cause || f.defect != 0 && earlier.defect == f.defect && sibling == i && c.replaces == nil
			if !same || w.knownAt(earlier.at, earlier.silent).After(c.written) {
				continue
			}
			known[sibling]++
			if known[sibling] >= i.service.loopLength() || !earlier.silent && (sibling == i || len(known) > 1 || f.cause.failsAfter == atStart) {
				return true
			}
		}
	}
	return false
}

// checkBlame checks that no advice undoes a good change. Only an accident right after one may be taken for its fault.
func (w *world) checkBlame(v view) {
	for _, c := range w.changes {
		if !c.isBad() && slices.Contains(v.undone(""), c.revision) && !w.precedesAccident(c) && !w.undoesAbortToo(v, c) {
			w.breaks(adviceHeals, "the advice undoes %s: %s", c.value, v)
		}
	}
}

// undoesAbortToo reports whether the advice names an aborted change only together with its abort. The two cancel out,
// and a rollback can't reach an earlier write of the key without them.
func (w *world) undoesAbortToo(v view, c *fleetChange) bool {
	for _, written := range w.writes {
		if written.revision != c.revision {
			continue
		}
		n := slices.IndexFunc(w.writes, func(s storedWrite) bool { return s.key == written.key && s.revision > c.revision })
		if n < 0 || w.writes[n].value != w.valueAt(written.key, c.revision-1) || !slices.Contains(v.undone(""), w.writes[n].revision) {
			return false
		}
	}
	return c.aborted
}

// checkSuspects checks that the administrator finds the true cause among the suspects, if there are any.
func (w *world) checkSuspects(v view) {
	mayBeOutage := func(c wire.Cause) bool { return !c.Found && c.Sick == c.Consumers } // its suspects are only recent writes
	suspects := suspectedRevisions(slices.DeleteFunc(slices.Clone(v.Causes), mayBeOutage)...)
	isTrue := func(s storedWrite) bool { return slices.Contains(suspects, s.revision) && w.changeOf(s.value).isBad() }
	if v.viewer == "admin" && len(suspects) > 0 && !slices.ContainsFunc(w.writes, isTrue) && !w.hasAccidents() {
		w.breaks(statusIsTrue, "all suspects are innocent: %s", v)
	}
}

// hasAccidents reports whether an instance has failed for its own reasons, or may seem to have.
func (w *world) hasAccidents() bool {
	return !w.failover.IsZero() || slices.ContainsFunc(w.changes, w.hasSickenedByChance) || slices.ContainsFunc(w.instances(""), func(i *instance) bool {
		return slices.ContainsFunc(i.failures, func(f fleetFailure) bool { return f.cause == nil })
	})
}

func (w *world) precedesAccident(c *fleetChange) bool {
	return w.hasSickenedByChance(c) || slices.ContainsFunc(w.instances(c.layer), func(i *instance) bool {
		return slices.ContainsFunc(i.failures, func(f fleetFailure) bool {
			return f.cause == nil && w.knownAt(f.at, f.silent).After(c.written) && !w.hasBegunBefore(i, f, c)
		})
	})
}

// checkReach is called when a program gets its values.
func (w *world) checkReach(p *program) {
	for _, value := range p.values {
		c := w.changeOf(value)
		if c != nil && c.alsoIn == c.layer && p.values["shape"] == "" && w.valueAt(c.layer+"shape", newestRevision) == shapeOf+value {
			w.breaks(stagesHoldBack, "%s has only a part of the change to %s", p.life.name, value)
		}
		if c == nil || !c.isStaged() || c.accepted {
			continue
		}
		if reached := c.reached(w.instances("")); c.exceeds(len(c.stages), reached) {
			w.withOpenStage(c, func(stage int) {
				if c.exceeds(stage, reached) {
					w.breaks(stagesHoldBack, "%s has reached %d instances in stage %d", c.value, reached, stage)
				}
			})
		}
		s := p.life.service
		hadCanary := s.has(func(other *program) bool {
			isCanary := other.from.After(c.retrial) && (len(c.stages) < 2 || other.from.Before(c.stages[1]))
			return other.life.instance != p.life.instance && other.values[c.name] == value && isCanary && !other.life.failsWithout(c)
		})
		if strings.HasPrefix(c.method, "each") && !c.repeats && c.harms(s) && !p.life.failsWithout(c) && (hadCanary || len(c.stages) > 1 && p.life.wasReadyFor(c)) {
			w.breaks(stagesHoldBack, "%s has got past the canary of %s", value, s.name)
		}
	}
}

func (c *fleetChange) exceeds(stage, reached int) bool {
	sizes := strings.Split(c.method, ",")
	return stage <= len(sizes) && reached > c.places(sizes[:stage])
}

// withOpenStage asks the store for the stage of a change, because the leader opens one a moment before the job can
// announce it. It calls check later, with w.mu.
func (w *world) withOpenStage(c *fleetChange, check func(stage int)) {
	w.running.Go(func() {
		s, err := w.viewers["admin"].RolloutStatus(w.t.Context(), c.prefix())
		if w.t.Context().Err() != nil {
			return
		}
		w.locked(func() {
			stage := len(c.stages)
			if err == nil && s.Rollout.Revision == c.revision {
				stage = int(s.Rollout.Stage.Number)
			}
			check(stage)
		})
	})
}

// wasReadyFor reports whether a consumer has started in time to be in the first stage of a change, which is over.
func (l *life) wasReadyFor(c *fleetChange) bool {
	return l.w.knownAt(l.started, false).Before(c.stages[1])
}

// failsWithout reports whether an instance seems to fail for a lasting reason other than a change: its service
// has failed with another value, or it has failed by itself more than once.
func (i *instance) failsWithout(c *fleetChange) bool {
	otherValue := func(f fleetFailure) bool { return f.cause != nil && f.cause != c }
	return i.defect != never || i.wasSickBefore(c) || len(slices.DeleteFunc(slices.Clone(i.failures), func(f fleetFailure) bool { return f.cause != nil })) > 1 ||
		slices.ContainsFunc(i.service.instances, func(other *instance) bool { return slices.ContainsFunc(other.failures, otherValue) })
}

// checkHealing is called after advice was followed. A value may come back that was not known to fail.
func (w *world) checkHealing() {
	c := w.liveBadChange()
	if c == nil || w.hasAccidents() {
		return
	}
	next := slices.IndexFunc(w.changes, func(later *fleetChange) bool { return later.isBad() && later.revision > c.revision })
	if next >= 0 && w.changes[next].isWatched() { // an abort restores what the rollout has found
		return
	}
	wasKnown := func(f fleetFailure) bool {
		return f.cause == c && !f.silent && w.knownAt(f.at, false).Before(w.changes[next].written)
	}
	if next < 0 || slices.ContainsFunc(w.instances(c.layer), func(i *instance) bool { return i.crashesOf(c) > 0 && slices.ContainsFunc(i.failures, wasKnown) }) {
		w.breaks(adviceHeals, "the store has %s after the advice", c.value)
	}
}

func (w *world) liveBadChange() *fleetChange {
	for _, c := range w.changes {
		if c.isBad() && w.isLive(c) {
			return c
		}
	}
	return nil
}

// reached counts the instances that have had a change in its open stage. Those that fail already don't count.
func (c *fleetChange) reached(instances []*instance) (n int) {
	for _, i := range instances {
		if slices.ContainsFunc(i.programs, func(p *program) bool {
			if p.from.Before(c.retrial) {
				return false
			}
			if c.repeats && p.life.started.After(c.written) { // any number of those may take a place in turn
				return false
			}
			return !i.failsWithout(c) && p.values[c.name] == c.value && (p.life.ending == "" || len(c.stages) == 0 || p.life.ended.After(c.stages[len(c.stages)-1]))
		}) {
			n++
		}
	}
	return n
}

// places returns how many consumers stages of some sizes may admit.
func (c *fleetChange) places(sizes []string) (most int) {
	consumers, services := 0, map[*fleetService]bool{}
	for _, i := range c.w.instances(c.layer) {
		services[i.service] = true
		for _, l := range i.lives {
			if l.seemsUp(c.written) {
				consumers++
			}
		}
	}
	for _, size := range sizes {
		n, _ := strconv.Atoi(strings.TrimSuffix(size, "%"))
		if size == "each" {
			n = len(services)
		} else if strings.HasSuffix(size, "%") {
			n = (n*consumers + 99) / 100
		}
		most = max(most, n)
	}
	if c.repeats {
		return 2 * most
	}
	return most
}

// isDisturbed reports whether a good rollout may fail: a new failure has begun, or a consumer was stopped that
// stages may have admitted.
func (w *world) isDisturbed(c *fleetChange) bool {
	return c.orphaned || w.looksGuilty(c) || slices.ContainsFunc(w.instances(c.layer), func(i *instance) bool {
		return slices.ContainsFunc(i.lives, func(l *life) bool {
			return l.ending == stopped && l.seemsUp(c.written) && (c.isStaged() || c.repeats || i.retired || l.ended.Sub(w.failover).Abs() < election)
		})
	})
}

// checkUndo is called when an earlier value has replaced that of a change.
func (w *world) checkUndo(c *fleetChange) {
	promise := adviceHeals
	if c.corrects {
		promise = correctionArrives
	}
	if !c.isBad() && !c.aborted && !w.isDisturbed(c) && !w.hasFailedChecksAlone(c) && !w.hasSickenedByChance(c) {
		w.breaks(promise, "%s is undone, although nothing has begun to fail since", c.value)
	}
}

// checkOutcome is called when the command of a change has ended.
func (w *world) checkOutcome(c *fleetChange) {
	harmed := slices.ContainsFunc(w.instances(c.layer), func(i *instance) bool { return i.crashesOf(c) > 0 && !i.failsWithout(c) })
	if harmed && c.isWatched() && !c.orphaned && w.isLive(c) {
		w.breaks(crashesShow, "the pipeline has left %s in the store", c.value)
	}
	isUndone := c.revision != 0 && w.valueAt(c.layer+c.name, newestRevision) == w.valueAt(c.layer+c.name, c.revision-1)
	if isUndone && w.valueAt(c.alsoIn+"shape", newestRevision) == shapeOf+c.value {
		w.breaks(adviceHeals, "only a part of the change to %s is undone", c.value)
	}
	w.checkEnded(c)
}

var endedDuringRollout = regexp.MustCompile(`ended during the rollout: (.*)`)

// checkEnded checks the consumers that a pipeline names after its undo.
func (w *world) checkEnded(c *fleetChange) {
	found := endedDuringRollout.FindStringSubmatch(c.output)
	if found == nil {
		return
	}
	for _, i := range w.instances("") {
		isNamed := slices.ContainsFunc(strings.Split(found[1], ", "), func(name string) bool { return strings.Split(name, "-")[0] == i.name })
		if isNamed && !i.last().seemsUp(c.written.Add(-delivery)) {
			w.breaks(statusIsTrue, "%s had ended before %s, but the pipeline says: %s", i.name, c.value, found[0])
		}
	}
}

// checkRepeatedTrial is for a change during which each instance was replaced or retired at most once.
func (w *world) checkRepeatedTrial(c *fleetChange) {
	switch victims := c.victims(); {
	case !c.isBad() && c.code != 0:
		w.breaks(adviceHeals, "a deployment has failed the rollout of %s", c.value)
	case c.isBad() && victims > 0 && w.isLive(c):
		w.breaks(stagesHoldBack, "%s has passed, although none of its %d instances has survived it", c.value, victims)
	}
}

// checkStagesAfterExits is for a change with one canary, after all instances have exited for no reason but their own.
func (w *world) checkStagesAfterExits(c *fleetChange) {
	switch {
	case c.revision == 0 || !c.isBad() && c.code != 0:
		w.breaks(correctionArrives, "clean exits block the stages of %s", c.value)
	case c.isBad() && (c.victims() > 1 || c.code == 0):
		w.breaks(stagesHoldBack, "%s has got past its canary", c.value)
	case c.failsAfter == atStart && w.isLive(c):
		w.breaks(crashesShow, "the pipeline has left %s in the store", c.value)
	}
}

// victims counts the instances that have ever had a change.
func (c *fleetChange) victims() (n int) {
	for _, i := range c.w.instances(c.layer) {
		if slices.ContainsFunc(i.programs, func(p *program) bool { return p.values[c.name] == c.value }) {
			n++
		}
	}
	return n
}

// checkUntried checks that a rollout that succeeds warns of its second key if nobody has had that, and never of its first.
func (w *world) checkUntried(c *fleetChange) {
	warnsOf := func(key string) bool { return regexp.MustCompile("warning: .*" + key).MatchString(c.output) }
	isTried := slices.ContainsFunc(w.services, func(s *fleetService) bool {
		return s.has(func(p *program) bool { return p.values["shape"] == shapeOf+c.value })
	})
	if !c.isBad() && (c.code != 0 || warnsOf(c.layer+c.name) || warnsOf(c.alsoIn+"shape") == isTried) {
		w.breaks(statusIsTrue, "the rollout must succeed, and warn of just the untried keys:\n%s", c.output)
	}
}

// checkCaches checks that no instance can start with a change that stages hold back.
func (w *world) checkCaches() {
	for _, c := range w.changes {
		if !c.isStaged() || c.accepted || len(c.stages) > len(strings.Split(c.method, ",")) || !w.isLive(c) {
			continue
		}
		for _, i := range w.instances(c.layer) {
			cache, _ := os.ReadFile(i.file(".cache")) // most have none
			if bytes.Contains(cache, []byte(`"`+c.value+`"`)) {
				w.withOpenStage(c, func(stage int) {
					if stage <= len(strings.Split(c.method, ",")) {
						w.breaks(stagesHoldBack, "the cache of %s has %s in stage %d", i.name, c.value, stage)
					}
				})
			}
		}
	}
}

// refusesRestore reports whether the store must know that a service refuses a value that a restore has brought back.
func (w *world) refusesRestore(s *fleetService) bool {
	c := w.liveBadChange()
	return c != nil && c.retired && c.failsAfter == atStart && time.Since(w.restoredAt) > client.DefaultTTL &&
		slices.ContainsFunc(s.instances, func(i *instance) bool { return i.crashesOf(c) > 0 })
}

// checkRestoreIsNamed checks the causes while the store has a retired value.
func (w *world) checkRestoreIsNamed(v view) {
	c := w.liveBadChange()
	if c == nil || !c.retired || w.valueAt(c.layer+c.name, v.StoreRevision) != c.value {
		return
	}
	if slices.ContainsFunc(v.Causes, func(cause wire.Cause) bool { return !strings.Contains(cause.NoUndo, "restored") }) {
		w.breaks(statusIsTrue, "a restore has brought back %s, but %s", c.value, v)
	}
}

// checkCorrection allows a correction to be refused only before it is written, and with a way out.
func (w *world) checkCorrection(c *fleetChange) {
	hasSteadyInstance := slices.ContainsFunc(w.instances(c.layer), (*instance).staysUp)
	mayHoldBack := func(other *fleetChange) bool {
		return other.orphaned || other.code != 0 && (w.isLive(other) || other.alsoIn != "")
	}
	switch {
	case c.code == 0:
	case c.revision != 0:
		if hasSteadyInstance && !w.isDisturbed(c) && !w.hasAccidents() {
			w.breaks(correctionArrives, "the rollout of %s has failed", c.value)
		}
	case strings.Contains(c.output, "has stages left") && slices.ContainsFunc(w.changes, mayHoldBack):
	case hasSteadyInstance || !strings.Contains(c.output, "--rollout=false"):
		w.breaks(correctionArrives, "%s is refused", c.value)
	}
}
