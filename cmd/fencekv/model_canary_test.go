package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// The checks of this file know which values the programs have had, and none of the rules that choose a canary.
const (
	badWriteStops    = "12, a write that fails the health check breaks at most one instance of each service"
	goodWriteArrives = "13, a good write reaches all instances"
)

const (
	lateFailure    exception = "Late failure"
	writeInOutage  exception = "Write in an outage"
	lostCanary     exception = "Lost canary"
	secondCanary   exception = "Second canary"
	startInRestore exception = "Start after a restore"
	failedCanary   exception = "Canary breaks"
)

const (
	canaryDelay = 2 * time.Second  // that a good write may take longer
	emptyPlace  = 30 * time.Second // for which the place of a canary that has died stays empty
	threeChecks = 10 * time.Second // from a first failed check until the second canary may begin
	restoreWait = 20 * time.Second // for which a start may wait while the canary of a restore has not passed
)

// writeStories have writes that no pipeline watches.
var writeStories = []func(*world){
	(*world).drawBadWrite, (*world).drawLostCanary, (*world).drawStagedCorrection, (*world).drawReturnOfOldValue,
	(*world).drawGoodWrites, (*world).drawWritesBesideFailure, (*world).drawDeadlyValue,
}

// If this fails, a bad write breaks a service, or a good one is held up, with one kind of consumer.
func TestModelOfCanaries(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exec", "render", "Follow", "FollowConfig"} {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				web := w.deployPlain(fleetService{name: "web", kind: kind, checked: true, cached: true}, 3)
				good := w.change(&fleetChange{layer: web.own(), name: "color", method: "put"})
				w.awaitArrival(good)
				w.recover()
				w.pass(delivery)
				for _, i := range web.instances { // the canary, too, once the others may have it
					if cache, _ := os.ReadFile(i.file(".cache")); kind != "Follow" && !bytes.Contains(cache, []byte(good.value)) {
						t.Errorf("the cache of %s lacks %s", i.name, good.value)
					}
				}
				bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", sickens: true, failsAfter: atStart})
				w.pass(checkInterval)
				w.expectOutput("rollout status cfg/web/", 0, "has not passed its health check yet: ", "2 other consumers wait", "fencekv rollout accept cfg/web/")
				w.pass(healthyWithin)
				w.expectOutput("rollout status cfg/web/", wire.ExitRollout, "fails its health check: ", "fencekv rollback cfg/web/", "fencekv rollout accept cfg/web/")
				w.check(func() { w.checkSpread(bad, bad.written) })
				w.undoAsAdvised("oncall", bad)
				w.recover()
				w.acceptPastBrokenCanary(web)
			})
		})
	}
}

// If this fails, a service can't start right after a restore, although it has no health check.
func TestStartRightAfterRestore(t *testing.T) {
	inWorld(t, 0, 1, func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 1)
		w.backUp()
		w.restore()
		w.scaleUp(web)
		w.pass(expiry)
		w.check(func() {
			if started := web.instances[1]; len(started.lives) != 1 || started.current == nil {
				t.Errorf("%s has needed %d starts, and runs: %t", started.name, len(started.lives), started.current != nil)
			}
		})
	})
}

// If this fails, the advice to overrule a canary ends a rollout instead, and leaves the write where it is.
func TestAcceptOfCanaryBesideRollout(t *testing.T) {
	inWorld(t, 0, 1, func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig", checked: true}, 4)
		staged := w.begin(&fleetChange{layer: web.own(), name: "color", method: "1"})
		w.pass(checkInterval)
		staged.kill()
		w.pass(2 * expiry)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", sickens: true, failsAfter: atStart})
		w.pass(checkInterval)
		accept := func(c *fleetChange) string { return fmt.Sprint("rollout accept cfg/web/ --revision ", c.revision) }
		w.expectOutput("rollout accept cfg/web/", wire.ExitUsage, "Nothing was changed", accept(staged), accept(bad))
		w.expectOutput(accept(bad), 0, fmt.Sprint("revision ", bad.revision))
	})
}

// expectOutput runs a command as the administrator.
func (w *world) expectOutput(line string, code int, parts ...string) {
	out, got := w.command("admin", line)
	for _, part := range parts {
		if !strings.Contains(out, part) || got != code {
			w.t.Fatalf("%s exits with %d, want %d and %q:\n%s", line, got, code, part, out)
		}
	}
}

// drawWriteFleet has enough instances for a second canary, and a third.
func (w *world) drawWriteFleet() *fleetService {
	s := w.drawCheckedFleet()
	w.scaleUp(s)
	w.recover()
	return s
}

func (w *world) drawWrite(s *fleetService, name string) *fleetChange {
	return &fleetChange{layer: drawFrom(w, s.layers...), name: name, method: drawFrom(w, "put", "put", "apply")}
}

// beginBadWrite returns when the canary must have failed a check. It returns that, or nil if there is none.
func (w *world) beginBadWrite(s *fleetService) (bad *fleetChange, canary *instance) {
	bad = w.drawWrite(s, "limit")
	bad.sickens, bad.failsAfter = true, atStart
	w.change(bad)
	w.pass(trialTime + checkInterval + checkTimeout)
	return bad, w.expectCanary(s, bad)
}

// expectCanary returns the instance that has a change. The status must say that it fails, and that the others wait.
func (w *world) expectCanary(s *fleetService, bad *fleetChange) (canary *instance) {
	v := w.look(s.own())
	all := w.look(bad.layer)
	w.check(func() {
		n := slices.IndexFunc(s.instances, func(i *instance) bool { return i.values().has(bad) })
		if n < 0 {
			w.breaks(goodWriteArrives, "no instance of %s tries %s: %s", s.name, bad.value, v)
			return
		}
		canary = s.instances[n]
		isNamed := func(c wire.Canary) bool {
			return c.Failing && c.Waiting == int64(len(s.instances)-1) && (s.kind == "Follow" || strings.HasPrefix(c.Name, canary.name))
		}
		w.checkSpread(bad, bad.written)
		if !slices.ContainsFunc(all.Canaries, isNamed) {
			w.breaks(statusIsTrue, "%s fails with %s, and the others wait, but the canaries are %v: %s", canary.name, bad.value, all.Canaries, all)
		}
	})
	return canary
}

// drawBadWrite lets everyday life go on around a bad write, until somebody takes it back.
func (w *world) drawBadWrite() {
	s := w.drawWriteFleet()
	if w.oneIn(6) {
		bad := w.drawWrite(s, "limit")
		bad.sickens, bad.failsAfter = true, afterAWhile
		w.change(bad)
		w.pass(2 * healthyWithin)
		w.endBadWrite(bad, bad.written)
		return
	}
	bad, canary := w.beginBadWrite(s)
	for range drawFrom(w, 1, 2, 3) {
		drawFrom(w,
			func() { w.scaleUp(s) },
			func() { w.stop(drawFrom(w, s.instances...), false) },
			func() { w.stop(canary, false) },
			func() { w.restartAll(s) },
			func() { w.cutPower(canary) },
			func() { w.change(w.drawWrite(s, "color")) },
			func() {
				w.begins(&w.outage, "the database fails")
				if w.oneIn(2) {
					w.change(w.drawWrite(s, "color"))
					w.pass(checkInterval)
				}
				w.ends(&w.outage, "the database is back")
				w.pass(healingTime + checkTimeout + s.startup)
			},
		)()
		w.drawPause(healthyWithin + expiry)
	}
	w.endBadWrite(bad, bad.written)
}

// endBadWrite judges how far a value has come since some time, and replaces it.
func (w *world) endBadWrite(bad *fleetChange, since time.Time) {
	var isWrittenAgain bool
	w.check(func() {
		w.checkSpread(bad, since)
		isWrittenAgain = slices.ContainsFunc(w.writes, func(s storedWrite) bool { return s.key == bad.layer+bad.name && s.revision > bad.revision })
	})
	if !isWrittenAgain && w.oneIn(2) {
		w.mustRun(fmt.Sprintf("rollback %s --only %d", bad.layer, bad.revision))
	} else {
		w.change(&fleetChange{layer: bad.layer, name: bad.name, method: "put", corrects: true})
	}
	w.awaitStoreValues(max(2*healthyWithin+expiry, w.slowestDelivery()))
	w.check(func() { w.countSpread(bad, since) })
}

// drawLostCanary takes the canary of a bad write away for good.
func (w *world) drawLostCanary() {
	s := w.drawWriteFleet()
	bad, canary := w.beginBadWrite(s)
	w.stop(canary, true)
	w.pass(4 * emptyPlace)
	w.check(func() {
		if bad.victims() > len(w.services) {
			w.breaks(badWriteStops, "a running instance gets %s, although its canary has reported a failure", bad.value)
		}
	})
	w.endBadWrite(bad, bad.written)
}

func (w *world) restartAll(s *fleetService) {
	for _, i := range s.instances {
		w.stop(i, false)
	}
}

// drawWritesBesideFailure writes other keys while a write fails: a kill switch, an urgent one, or another bad value.
func (w *world) drawWritesBesideFailure() {
	s := w.drawWriteFleet()
	bad, _ := w.beginBadWrite(s)
	if w.oneIn(3) {
		worse := w.change(&fleetChange{layer: s.own(), name: "size", method: "put", sickens: true, failsAfter: atStart})
		w.pass(threeChecks + healthyWithin)
		w.check(func() { w.countSpread(worse, worse.written) })
		w.mustRun(fmt.Sprintf("rollback %s --only %d", worse.layer, worse.revision))
		w.endBadWrite(bad, bad.written)
		return
	}
	good := &fleetChange{layer: s.own(), name: "color", method: drawFrom(w, "put", "now")}
	w.begin(good)
	lacks := func(i *instance) bool { return !i.values().has(good) }
	tally.add("checked: promise "+goodWriteArrives, 1)
	if !w.await(threeChecks+2*w.slowestDelivery(), func() bool { return !slices.ContainsFunc(s.instances, lacks) }) {
		v := w.look(s.own())
		w.check(func() { w.breaks(goodWriteArrives, "%s waits behind %s: %s", good.value, bad.value, v) })
	}
	w.await(time.Minute, func() bool { return good.exited })
	w.endBadWrite(bad, bad.written)
}

// drawDeadlyValue writes a value that kills in silence before the first check, and nobody starts the dead again.
func (w *world) drawDeadlyValue() {
	s := &fleetService{name: "web", kind: drawFrom(w, followers...), checked: w.oneIn(2), parallel: 1}
	w.deploy(s, 5)
	w.recover()
	bad := w.change(&fleetChange{layer: s.own(), name: "size", method: "put", failsAfter: deadly})
	w.pass(20 * emptyPlace)
	w.expectOutput("rollout status cfg/web/", wire.ExitRollout, fmt.Sprint("--only ", bad.revision))
	w.check(func() { w.countSpread(bad, bad.written) })
	w.mustRun(fmt.Sprintf("rollback %s --only %d", bad.layer, bad.revision))
	w.locked(func() {
		for _, i := range s.instances {
			i.start()
		}
	})
}

// drawStagedCorrection corrects a bad write in stages. Those who are held back must not get the value before that.
func (w *world) drawStagedCorrection() {
	s := w.drawWriteFleet()
	bad, canary := w.beginBadWrite(s)
	w.pass(healthyWithin)
	fix := w.begin(&fleetChange{layer: bad.layer, name: bad.name, method: "each", corrects: true})
	w.pass(trialTime + delivery)
	w.stop(canary, false)
	if w.oneIn(3) {
		w.pass(checkInterval)
		w.abort(fix)
		w.await(time.Minute, func() bool { return fix.exited }) // finish would judge it as an undo for sickness
		w.pass(checkInterval + trialTime)
		w.endBadWrite(bad, bad.written)
		return
	}
	w.finish(fix)
	if fix.code != 0 {
		w.endBadWrite(bad, bad.written)
		return
	}
	w.check(func() { w.countSpread(bad, bad.written) })
}

// drawReturnOfOldValue brings a value back that doesn't work any more, by a restore or a rollback.
func (w *world) drawReturnOfOldValue() {
	s := w.drawWriteFleet()
	old := w.change(&fleetChange{layer: s.own(), name: "size", method: "put"})
	w.recover()
	w.backUp()
	next := w.change(&fleetChange{layer: s.own(), name: "size", method: "put"})
	w.recover()
	w.pass(expiry)
	since := time.Now()
	isRollback := w.oneIn(3)
	w.locked(func() { old.sickens, old.failsAfter, old.retired, next.aborted = true, atStart, !isRollback, true })
	if isRollback {
		w.mustRun(fmt.Sprintf("rollback %s --only %d", s.own(), next.revision))
	} else {
		w.restore()
	}
	w.pass(expiry + checkInterval + checkTimeout)
	if w.oneIn(3) {
		w.scaleUp(s)
	}
	w.drawPause(2 * healthyWithin)
	w.endBadWrite(old, since)
}

// drawGoodWrites may have a broken machine, an outage that a write ends, or a machine that breaks with the write.
func (w *world) drawGoodWrites() {
	s := w.drawWriteFleet()
	w.awaitArrival(w.change(w.drawWrite(s, "color")))
	w.recover()
	c := w.drawWrite(s, "color")
	switch i := drawFrom(w, s.instances...); w.IntN(3) {
	case 0:
		w.begins(&i.unwell, "the machine of "+i.name+" breaks")
		w.awaitArrival(w.change(c))
		w.ends(&i.unwell, "the machine of "+i.name+" is repaired")
	case 1:
		w.begins(&w.outage, "the database fails")
		c.layer, c.standby, c.corrects = s.own(), true, true
		w.awaitArrival(w.change(c))
		w.ends(&w.outage, "the database is back")
	default:
		w.acceptPastBrokenCanary(s)
	}
}

var advisedAccept = regexp.MustCompile(`fencekv (rollout accept \S+ --revision \d+)`)

// acceptPastBrokenCanary breaks the machine of the first instance that gets a good write.
func (w *world) acceptPastBrokenCanary(s *fleetService) {
	good := w.begin(&fleetChange{layer: s.own(), name: "color", method: "put"})
	var canary *instance
	for end := time.Now().Add(checkInterval); canary == nil && time.Now().Before(end); time.Sleep(delivery / 5) {
		w.locked(func() {
			if n := slices.IndexFunc(s.instances, func(i *instance) bool { return i.values().has(good) }); n >= 0 {
				canary = s.instances[n]
			}
		})
	}
	if canary == nil {
		w.check(func() { w.breaks(goodWriteArrives, "no instance tries %s", good.value) })
	}
	w.begins(&canary.unwell, "the machine of "+canary.name+" breaks")
	w.locked(func() { w.excuseWrite(failedCanary) })
	status, _ := w.command("oncall", "rollout status "+s.own())
	advice := advisedAccept.FindStringSubmatch(status)
	if advice == nil {
		w.check(func() { w.breaks(goodWriteArrives, "the status names no way through:\n%s", status) })
	}
	if out, code := w.command("oncall", advice[1]); code != 0 {
		w.check(func() { w.breaks(goodWriteArrives, "the advice fails:\n%s", out) })
	}
	w.awaitStoreValues(s.deliveryTime())
	w.ends(&canary.unwell, "the machine of "+canary.name+" is repaired")
}

// deliveryTime returns how long a write takes to reach all instances without a canary.
func (s *fleetService) deliveryTime() time.Duration {
	turns := time.Duration(len(s.instances))
	switch {
	case s.isFollower():
		return delivery
	case s.kind == "render":
		return 2 * delivery
	}
	return turns*s.turnTime() + 2*delivery
}

// slowestDelivery returns how long a write takes with its canary. Many slow starts in a row exceed the usual limits.
func (w *world) slowestDelivery() (longest time.Duration) {
	for _, s := range w.services {
		longest = max(longest, s.deliveryTime()+s.startup+checkInterval)
	}
	return longest
}

// turnTime returns how long an instance of exec keeps its turn. One that starts slowly waits for its health check.
func (s *fleetService) turnTime() time.Duration {
	if s.startup > 0 {
		return s.startup + time.Second
	}
	return trialTime
}

// awaitArrival is for a good write during which nothing else happens. A correction must take no longer at all.
func (w *world) awaitArrival(c *fleetChange) {
	var limit time.Duration
	for _, s := range w.services {
		own := s.deliveryTime()
		if !c.corrects {
			own += canaryDelay
		}
		if !c.corrects && s.startup > 0 { // the canary fails its first checks
			own += s.startup + checkInterval
		}
		limit = max(limit, own)
	}
	w.awaitStoreValues(limit - time.Since(c.written))
}

func (w *world) awaitStoreValues(limit time.Duration) {
	tally.add("checked: promise "+goodWriteArrives, 1)
	var behind *instance
	w.await(limit, func() bool {
		behind = nil
		for _, i := range w.instances("") {
			if !i.retired && !maps.Equal(i.values(), w.settingsAt(i.service, "", newestRevision)) {
				behind = i
			}
		}
		return behind == nil
	})
	if behind != nil {
		v := w.look("cfg/")
		w.check(func() { w.breaks(goodWriteArrives, "%s still has %s: %s", behind.name, behind.values(), v) })
	}
}

// The callers of the methods below hold w.mu.

// runsFrom returns from when a consumer must report. One that waits for its first values after a restore doesn't run yet.
func (l *life) runsFrom() time.Time {
	w, s := l.w, l.service
	isBad := func(p *program) bool {
		return p.from.After(w.restoredAt) && p.from.Before(l.started) && slices.ContainsFunc(settingNames, func(name string) bool {
			c := w.changeOf(p.values[name])
			return c != nil && c.sickens && c.revision < w.restored
		})
	}
	if !s.checked || s.kind == "FollowConfig" || !s.has(isBad) {
		return l.started
	}
	pause := time.Second // before it asks again
	if s.kind == "Follow" {
		pause = 7500 * time.Millisecond // its longest backoff, with jitter
	}
	latest := l.started.Add(restoreWait + pause)
	if len(l.programs) > 0 && l.programs[0].from.Before(latest) {
		return l.programs[0].from
	}
	return latest
}

func (w *world) excuseWrite(e exception) {
	w.tell("the exception %q applies", e)
	tally.add("exception: "+string(e), 1)
}

// checkSpread judges each program that has got a bad value since some time, after another instance of its service.
// It returns the exceptions that this needs.
func (w *world) checkSpread(bad *fleetChange, since time.Time) map[exception]bool {
	needed := map[exception]bool{}
	for _, s := range w.services {
		var victims []*program
		for _, i := range s.instances {
			victims = append(victims, slices.DeleteFunc(slices.Clone(i.programs), func(p *program) bool {
				return !p.values.has(bad) || p.from.Before(since)
			})...)
		}
		slices.SortStableFunc(victims, func(a, b *program) int { return a.from.Compare(b.from) })
		for n, p := range victims {
			if e := w.excuseOf(p, victims[:n], bad); e != "" {
				needed[e] = true
			}
		}
	}
	for _, i := range w.instances("") {
		cache, _ := os.ReadFile(i.file(".cache")) // most have none
		if len(needed) == 0 && bad.failsAfter == atStart && bytes.Contains(cache, []byte(`"`+bad.value+`"`)) {
			w.breaks(badWriteStops, "the cache of %s has %s", i.name, bad.value)
		}
	}
	return needed
}

// countSpread is the last checkSpread of a story.
func (w *world) countSpread(bad *fleetChange, since time.Time) {
	tally.add("checked: promise "+badWriteStops, 1)
	for e := range w.checkSpread(bad, since) {
		w.excuseWrite(e)
	}
}

// excuseOf returns why a program may have got a bad value after some others, or "" if it needs no excuse.
func (w *world) excuseOf(p *program, earlier []*program, bad *fleetChange) exception {
	if slices.ContainsFunc(earlier, func(other *program) bool { return other.life == p.life && other.until.Equal(p.from) }) {
		return "" // it has got another key
	}
	others := slices.DeleteFunc(slices.Clone(earlier), func(other *program) bool { return other.life.instance == p.life.instance })
	stillRuns := func(other *program) bool { return other.life.ending == "" || other.life.ended.After(p.from) }
	failsEarlier := func(other *program) bool {
		return slices.ContainsFunc(w.changes, func(c *fleetChange) bool { return c != bad && c.isBad() && other.values.has(c) })
	}
	instances := map[*instance]bool{}
	for _, other := range others {
		instances[other.life.instance] = true
	}
	lastOutage := slices.IndexFunc(w.outage, func(o period) bool { return o.from.Before(p.from) })
	hasWriteInOutage := lastOutage >= 0 && slices.ContainsFunc(w.writes, func(s storedWrite) bool { return w.outage.contains(s.at) && !s.at.After(p.from) })
	switch {
	case len(others) == 0:
		return ""
	case bad.failsAfter > deadly:
		return lateFailure
	case hasWriteInOutage:
		return writeInOutage
	case len(instances) == 1 && (failsEarlier(p) || slices.ContainsFunc(others, failsEarlier)):
		return secondCanary
	case w.restored != 0 && p.life.started.After(w.restoredAt):
		return startInRestore
	case slices.ContainsFunc(others, stillRuns):
	case p.life.started.After(bad.written): // it has replaced the canary
		return ""
	case len(instances) == 1:
		return lostCanary
	}
	w.breaks(badWriteStops, "%s gets %s, which has broken %s already", p.life.name, bad.value, others[len(others)-1].life.name)
	return ""
}
