package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// repository has the files of one layer. After each merge, CI runs apply --take-over, and nobody else ends a rollout.
type repository struct {
	layer  string
	other  string // the layer of other writers
	stages string
	files  settings
	last   *fleetChange // the last merge; may be nil

	isStrict bool // no exception applies

	bake       time.Duration
	plain      bool           // CI runs apply FILE PREFIX/
	unattended bool           // CI has the defaults instead
	jobs       []*fleetChange // then the last merge, and a copy for each retry that hasn't waited for it
	records    []storedRecord // then all that the store has had, the oldest first
}

// newRepository stores the first files of a layer. It comes before the services.
func (w *world) newRepository(layer, stages string) {
	r := &repository{layer: layer, other: sharedLayer, stages: stages, files: settings{}, bake: healthBake}
	if layer == sharedLayer {
		r.other = "cfg/web/"
	}
	for _, name := range []string{"color", "limit", "password"} {
		w.preset(layer, name)
		r.files[name] = firstValues + strings.Split(layer, "/")[1]
	}
	w.grant("ci", "read,write,lock,rollout", layer)
	w.locked(func() { w.repository = r })
}

// drawMerges has up to three merges amid all kinds of trouble. Then the files are put right, and one run must heal.
func (w *world) drawMerges() {
	w.drawRepository()
	for range drawFrom(w, 1, 1, 2, 2, 3) {
		w.drawTroubleBetweenRuns()
		c := w.drawMerge()
		for range drawFrom(w, 0, 1, 1, 2, 2, 3) {
			w.drawTroubleDuring(c)
		}
		w.finishMerge(c)
	}
	w.drawHealingMerge()
}

// drawRepository also deploys the services that follow its layer.
func (w *world) drawRepository() {
	names, kinds := []string{"web"}, []string{"exec", "exec", "render", "FollowConfig"}
	layer := drawFrom(w, "cfg/web/", sharedLayer)
	if layer == sharedLayer {
		names = drawFrom(w, names, []string{"api", "web"})
	}
	w.newRepository(layer, drawFrom(w, "each,25%", "each,25%", "each,25%", "each,50%", "1", "rollout"))
	for _, name := range names {
		w.deploy(&fleetService{
			name: name, kind: drawFrom(w, kinds...), parallel: drawFrom(w, 1, 1, 2, 0), cached: w.oneIn(3), supervised: true,
			renamed: w.oneIn(2), checked: true, hangs: w.oneIn(4), startup: drawFrom(w, 0, 0, 0, 0, 0, 2*checkInterval),
		}, drawFrom(w, 2, 3, 4, 5)-len(names)+1)
	}
	w.recover()
	w.pass(provenAfter)
}

func (w *world) drawTroubleBetweenRuns() {
	switch w.IntN(8) {
	case 0, 1:
		w.drawRotation()
	case 2:
		w.strike(&w.outage, "the database", drawFrom(w, time.Minute, 3*time.Minute, time.Hour))
	case 3:
		w.drawBrokenMachines()
	case 4:
		w.writeBeside(drawFrom(w, w.repository.layer, w.repository.other))
	default:
		return
	}
	w.pass(drawFrom(w, checkInterval, noticedWithin, noticedWithin, noticedWithin))
	w.drawPause(checkInterval)
}

// drawMerge starts CI's command. People mostly mend the files that are wrong, but may also merge something else.
func (w *world) drawMerge() *fleetChange {
	r, s := w.repository, drawFrom(w, w.services...)
	switch {
	case r.last != nil && r.last.code != 0 && w.oneIn(3):
		return w.rerun()
	case w.lacksPassword() && !w.oneIn(4):
		return w.merge(&fleetChange{name: "password", rotates: true})
	case w.hasBadLimit() && w.oneIn(2):
		return w.drawMendedLimit()
	case w.oneIn(3):
		return w.merge(&fleetChange{name: "color"})
	}
	bad := &fleetChange{name: "limit", victim: drawFrom(w, s, s, nil)}
	switch w.IntN(6) {
	case 0:
		bad.failsAfter = drawFrom(w, atStart, late)
	case 1, 2:
		w.sicken(bad)
	default:
		bad.sickens, bad.overloads, bad.victim, bad.failsAfter = true, true, s, drawFrom(w, atStart, checkInterval, checkInterval, healingTime)
	}
	if len(s.instances) > 1 && !w.oneIn(3) {
		bad.spares = drawFrom(w, s.instances[0], drawFrom(w, s.instances...))
	}
	return w.merge(bad)
}

func (w *world) drawMendedLimit() *fleetChange {
	if w.oneIn(2) {
		return w.merge(&fleetChange{name: "limit"})
	}
	w.revertLimit()
	return w.merge(&fleetChange{name: "revert"})
}

// drawTroubleDuring lets something happen in any stage of a rollout. The last one has the most to lose.
func (w *world) drawTroubleDuring(c *fleetChange) {
	last := strings.Count(c.method, ",") + 2
	stage := drawFrom(w, 1, 1+w.IntN(last), last, last)
	isOpen := func() bool { return !c.isStaged() || strings.Contains(c.output, fmt.Sprintf("stage %d of ", stage)) }
	isOver := func() bool { return c.exited }
	if r := w.repository; r.unattended { // the rollout may outlive its job
		isOpen = func() bool { return !c.isStaged() || r.lastRecord().Stages.Number >= stage }
		isOver = w.isSettled
	}
	hidesLoad := c.overloads && w.oneIn(2)
	if hidesLoad { // the value has begun to act, and the store doesn't know yet
		w.await(time.Hour, func() bool { return isOver() || !c.reachedAll.IsZero() })
		w.pass(c.failsAfter)
		w.drawPause(healingTime)
	} else {
		w.await(time.Hour, func() bool { return isOver() || isOpen() })
		w.drawPause(drawFrom(w, noticedWithin, noticedWithin, healthyWithin))
	}
	i := drawFrom(w, w.instances("")...)
	kind := w.IntN(14)
	if hidesLoad && w.oneIn(2) {
		kind = 0
	}
	switch kind {
	case 0, 1, 2, 3, 4:
		w.writeBeside(w.repository.other)
	case 5, 6, 7:
		w.strike(&i.unwell, "the machine of "+i.name, drawFrom(w, 2*checkInterval, noticedWithin, noticedWithin, time.Minute))
	case 8, 9:
		w.strike(&w.outage, "the database", drawFrom(w, 2*checkInterval, 2*noticedWithin, 3*time.Minute))
	case 10:
		drawFrom(w, func() { w.stop(i, false) }, func() { w.scaleUp(i.service) }, w.drawRotation)()
	default:
		if w.repository.unattended {
			w.drawInterruption()
		} else {
			w.killPipeline(c)
		}
	}
}

// drawRotation makes the database of one service, or of all, refuse the first password.
func (w *world) drawRotation() {
	w.rotatePassword(drawFrom(w, w.services, w.services[len(w.services)-1:])...)
}

// drawBrokenMachines breaks the oldest machines of a service for good, because those are the first canaries.
func (w *world) drawBrokenMachines() {
	all := drawFrom(w, w.services...).instances
	w.breakMachines(all[:drawFrom(w, len(all)-1, w.IntN(len(all)))])
}

// drawHealingMerge lets all trouble end but for broken machines, and puts the files right.
func (w *world) drawHealingMerge() {
	if w.oneIn(5) {
		w.drawBrokenMachines()
	}
	w.ends(&w.outage, "the database is back")
	w.await(time.Hour, func() bool { return !slices.ContainsFunc(w.instances(""), (*instance).isBrieflyUnwell) })
	w.pass(noticedWithin) // a failure that is first reported during a rollout counts against it
	w.drawPause(drawFrom(w, checkInterval, healthyWithin))
	var c *fleetChange
	switch {
	case w.lacksPassword():
		w.revertLimit()
		c = w.merge(&fleetChange{name: "password", rotates: true})
	case w.hasBadLimit():
		c = w.drawMendedLimit()
	case w.repository.last.code != 0 && !w.oneIn(3):
		c = w.rerun()
	default:
		c = w.merge(&fleetChange{name: "color"})
	}
	w.checkHealingMerge(w.insistIfCured(w.finishMerge(c)))
}

// insistIfCured takes the way through if a merge was refused because it would abort a cure.
func (w *world) insistIfCured(c *fleetChange) *fleetChange {
	var isRefused bool
	w.check(func() {
		isRefused = c.code != 0 && len(w.writes) == c.writesAtStart && strings.Contains(c.output, "add --take-over") && w.hasStuckCure()
		if isRefused {
			w.excuse(nextMergeHeals, stuckCure)
			c.flags = "--take-over"
		}
	})
	if !isRefused {
		return c
	}
	return w.finishMerge(w.rerun())
}

// hasStuckCure reports whether an instance works with a stored value that another one lacks, and did not work before it
// got that. It is called with w.mu held.
func (w *world) hasStuckCure() bool {
	all := w.instances(w.repository.layer)
	return slices.ContainsFunc(w.changes, func(c *fleetChange) bool {
		lacksIt := func(i *instance) bool { return !i.values().has(c) }
		isCured := func(i *instance) bool {
			return i.values().has(c) && !i.wasHealthyBefore(c) && i.current != nil && i.current.wasEver(true, noticedWithin)
		}
		return c.merged != nil && w.isLive(c) && slices.ContainsFunc(all, lacksIt) && slices.ContainsFunc(all, isCured)
	})
}

// If this fails, a rollout spreads a bad value, undoes a cure or blocks a good change, as was seen on real processes
// or found by a seed. No exception applies to these stories.
func TestModelMerges(t *testing.T) {
	t.Parallel()
	for name, tell := range fixedMerges {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				w.newRepository("cfg/web/", "each")
				w.repository.isStrict = true
				tell(w)
			})
		})
	}
}

var fixedMerges = map[string]func(*world){
	"another write in the last stage": func(w *world) {
		web := w.deployChecked(3)
		bad := w.merge(&fleetChange{name: "limit", sickens: true, overloads: true, failsAfter: checkInterval, victim: web, spares: web.instances[0]})
		w.await(time.Hour, func() bool { return !bad.reachedAll.IsZero() })
		w.pass(2 * checkInterval)
		w.writeBeside(sharedLayer)
		w.finishMerge(bad)
	},
	"sickness during a new password": func(w *world) {
		web := w.deployChecked(2)
		w.rotatePassword(web)
		w.pass(noticedWithin)
		cure := w.merge(&fleetChange{name: "password", rotates: true})
		w.await(time.Hour, func() bool { return len(cure.stages) == 2 })
		w.pass(provenAfter)
		w.strike(&web.instances[0].unwell, "the machine of web1", noticedWithin)
		w.finishMerge(cure)
		w.pass(2 * noticedWithin)
		w.checkHealingMerge(w.finishMerge(w.rerun()))
	},
	"a machine breaks during an earlier rollout": func(w *world) {
		web := w.deployChecked(2)
		w.breakMachines(web.instances[:1])
		w.finishMerge(w.merge(&fleetChange{name: "limit"}))
		w.checkHealingMerge(w.finishMerge(w.merge(&fleetChange{name: "limit"})))
	},
	"nothing to write while a broken machine tries another write": func(w *world) {
		web := w.deployChecked(2)
		w.breakMachines(web.instances[:1])
		w.pass(noticedWithin)
		w.writeBeside(sharedLayer)
		w.pass(noticedWithin)
		w.checkHealingMerge(w.finishMerge(w.merge(&fleetChange{name: "revert"})))
	},
	"a change that makes a difference only to a broken machine": func(w *world) {
		web := w.deployChecked(2)
		w.begins(&w.outage, "the database fails")
		w.finishMerge(w.merge(&fleetChange{name: "limit"}))
		w.breakMachines(web.instances[:1])
		w.ends(&w.outage, "the database is back")
		w.pass(noticedWithin)
		w.revertLimit() // the file gives the first value a type, so the revert is more than the abort
		w.checkHealingMerge(w.finishMerge(w.merge(&fleetChange{name: "revert"})))
	},
	"an outage ends during the bake": func(w *world) {
		web := w.deployChecked(3)
		w.begins(&w.outage, "the database fails")
		good := w.merge(&fleetChange{name: "color"})
		w.pass(noticedWithin)
		w.ends(&w.outage, "the database is back")
		for _, i := range web.instances[1:] {
			w.strike(&i.unwell, "the reconnect of "+i.name, checkInterval)
		}
		w.checkHealingMerge(w.finishMerge(good))
		if strings.Contains(good.output, "rollout accept") {
			w.t.Errorf("the pipeline takes the change for a correction:\n%s", good.output)
		}
	},
	"the oldest instances are sick": func(w *world) {
		web := w.deployChecked(5)
		w.breakMachines(web.instances[:4])
		w.pass(noticedWithin)
		w.checkHealingMerge(w.finishMerge(w.merge(&fleetChange{name: "color"})))
	},
}

// deployChecked starts a service with a health check, and waits until it has worked for a while.
func (w *world) deployChecked(instances int) *fleetService {
	web := w.deployPlain(fleetService{name: "web", kind: "exec", checked: true}, instances)
	w.pass(provenAfter)
	return web
}

// merge puts the value of a change into the files, unless they lack its key, and starts CI's command.
func (w *world) merge(c *fleetChange) *fleetChange {
	r := w.repository
	c.layer, c.method, c.target, c.plain = r.layer, r.stages, true, r.plain
	w.makeUp(c)
	w.locked(func() {
		if _, has := r.files[c.name]; has {
			r.files[c.name] = c.value
		}
		c.merged, r.last, r.jobs = maps.Clone(r.files), c, []*fleetChange{c}
		w.tell("the files have %s", r.files)
	})
	w.startCommand(c)
	return c
}

// rerun starts CI's last command again.
func (w *world) rerun() *fleetChange {
	c := w.repository.last
	w.await(time.Hour, func() bool { return c.exited })
	w.locked(func() {
		c.orphaned, c.stages, c.output = false, nil, ""
		w.repository.jobs = []*fleetChange{c}
	})
	w.startCommand(c)
	return c
}

func (w *world) finishMerge(c *fleetChange) *fleetChange {
	w.finish(c)
	w.await(time.Hour, func() bool { return c.exited })
	if c.code != 0 && !c.orphaned {
		w.checkFailedMerge(c)
	}
	return c
}

func (w *world) revertLimit() {
	w.locked(func() { w.repository.files["limit"] = firstValues + strings.Split(w.repository.layer, "/")[1] })
}

func (w *world) hasBadLimit() (has bool) {
	w.locked(func() { has = w.changeOf(w.repository.files["limit"]).isBad() })
	return has
}

func (w *world) lacksPassword() (lacks bool) {
	w.locked(func() {
		lacks = slices.ContainsFunc(w.instances(""), func(i *instance) bool { return i.isLockedOut(w.repository.files, time.Now()) })
	})
	return lacks
}

// writeBeside puts a harmless key that is in no file.
func (w *world) writeBeside(layer string) {
	w.change(&fleetChange{layer: layer, name: "shape", method: "put"})
}

func (w *world) rotatePassword(services ...*fleetService) {
	w.locked(func() {
		for _, s := range services {
			if s.rotated.IsZero() {
				w.tell("the database of %s gets a new password", s.name)
				s.rotated = time.Now()
			}
		}
	})
}

// strike begins some trouble that ends by itself.
func (w *world) strike(periods *trouble, what string, d time.Duration) {
	w.locked(func() {
		w.tell("%s fails for %s", what, d)
		*periods = append(*periods, period{time.Now(), time.Now().Add(d)})
	})
}

func (w *world) breakMachines(instances []*instance) {
	w.locked(func() {
		for _, i := range instances {
			w.tell("the machine of %s breaks", i.name)
			i.unwell = append(i.unwell, period{from: time.Now()})
		}
	})
}

// isBrieflyUnwell is called with w.mu held.
func (i *instance) isBrieflyUnwell() bool {
	return slices.ContainsFunc(i.unwell, func(p period) bool { return p.until.After(time.Now()) })
}
