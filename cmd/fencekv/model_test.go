package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/httpapi/wire"
)

var (
	modelSeeds = flag.Uint64("model.seeds", 16, "how many stories TestModelOfFleet draws")
	modelSeed  = flag.Uint64("model.seed", 1, "the seed of the first one")
	modelTally = flag.Bool("model.tally", false, "print how often each outcome was checked, and each exception was needed")
)

// If this fails, one of the promises about rollouts is broken.
func TestModelOfFleet(t *testing.T) {
	t.Parallel()
	if *modelTally {
		t.Cleanup(tally.print)
	}
	for seed := *modelSeed; seed < *modelSeed+*modelSeeds; seed++ {
		nodes := 1
		if seed%16 == 0 { // of the incidents, only these kill a leader
			nodes = 3
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { inWorld(t, seed, nodes, storyOf(seed)) })
		if seed%4 == 0 {
			story := targetStories[int(seed/4)%len(targetStories)]
			t.Run(fmt.Sprint("target-", seed), func(t *testing.T) { inWorld(t, seed, 1, story) })
		}
		if seed%4 == 3 {
			t.Run(fmt.Sprint("merges-", seed), func(t *testing.T) { inWorld(t, seed, 1, (*world).drawMerges) })
		}
		if seed%4 == 2 && seed > 12 { // these are long, so the default run has only one
			t.Run(fmt.Sprint("unattended-", seed), func(t *testing.T) { inWorld(t, seed, unattendedNodes(seed), (*world).drawUnattended) })
		}
		if seed%4 == 0 && seed > 12 {
			t.Run(fmt.Sprint("defaults-", seed), func(t *testing.T) { inWorld(t, seed, 1, (*world).drawDefaults) })
		}
		if seed%16 == 6 {
			t.Run(fmt.Sprint("flapping-", seed), func(t *testing.T) { inWorld(t, seed, 1, (*world).drawFlappingValue) })
		}
		if seed%8 == 0 && seed > 8 {
			t.Run(fmt.Sprint("flaky-", seed), func(t *testing.T) { inWorld(t, seed, 1, (*world).drawFlakyChecks) })
		}
		if seed%3 == 0 {
			t.Run(fmt.Sprint("writes-", seed), func(t *testing.T) {
				inWorld(t, seed, 1, func(w *world) {
					writeStories[int(seed/3)%len(writeStories)](w)
					w.recover()
				})
			})
		}
		if seed%4 == 1 {
			t.Run(fmt.Sprint("health-", seed), func(t *testing.T) {
				inWorld(t, seed, 1, func(w *world) {
					healthStories[int(seed/4)%len(healthStories)](w)
					w.recover()
				})
			})
		}
	}
}

// If this fails, a sickness from before or after an undone change holds up a good one, or undoes it.
func TestModelOfUnrelatedSickness(t *testing.T) {
	t.Parallel()
	merges, defaults := (*world).drawMerges, (*world).drawDefaults
	for seed, story := range map[uint64]func(*world){199: merges, 203: merges, 239: merges, 264: defaults, 1004: defaults} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { inWorld(t, seed, 1, story) })
	}
}

// storyOf gives three of eight seeds to the operations, which take turns. So the first 16 have them all.
func storyOf(seed uint64) func(*world) {
	n := slices.Index([]uint64{2, 5, 7}, seed%8)
	if n < 0 {
		return (*world).drawStory
	}
	return func(w *world) {
		operations[(int(seed/8)*3+n)%len(operations)](w)
		w.recover()
	}
}

func drawFrom[T any](w *world, all ...T) T { return all[w.IntN(len(all))] }

func (w *world) oneIn(n int) bool { return w.IntN(n) == 0 }

func (w *world) drawPause(most time.Duration) { w.pass(time.Duration(w.Int64N(int64(most)))) }

func (w *world) drawMethod() string {
	return drawFrom(w, "put", "put", "apply", "rollout", "rollout", "1", "1,50%", "each", "each,50%")
}

// drawStory has everyday life, an incident, and its end.
func (w *world) drawStory() {
	for _, name := range []string{"api", "web", "jobs"}[:drawFrom(w, 1, 1, 2, 2, 3)] {
		w.drawService(name, anyKind...)
	}
	w.recover()
	if w.oneIn(2) {
		w.drawGoodChange()
	}
	if w.oneIn(6) { // long enough to show that the values are good
		time.Sleep(40 * time.Second)
	}
	if w.oneIn(5) {
		w.damage(drawFrom(w, w.instances("")...), drawFrom(w, atStart, late))
		w.drawPause(3 * late)
		drawFrom(w, w.drawGoodChange, w.drawIncident)()
	} else {
		w.drawIncident()
	}
	w.recover()
}

func (w *world) drawGoodChange() {
	c := w.drawCourse(&fleetChange{layer: drawFrom(w, w.layers()...), name: "color", method: w.drawMethod()})
	if c.revision != 0 && (c.orphaned || c.code != 0) {
		w.accept(c)
	}
	w.drawPause(late)
}

// drawCourse makes a change while other things happen.
func (w *world) drawCourse(c *fleetChange) *fleetChange {
	c.above = w.oneIn(4)
	if c.method != "put" && w.oneIn(3) {
		c.alsoIn = c.layer
	}
	w.begin(c)
	if len(w.store.Nodes) > 1 && w.failover.IsZero() && (c.isBad() || w.oneIn(2)) {
		w.drawPause(trialTime)
		w.killLeader()
	}
	for range drawFrom(w, 0, 0, 1, 1, 2) {
		w.drawPause(2 * trialTime)
		i, other := drawFrom(w, w.instances("")...), drawFrom(w, w.layers()...)
		drawFrom(w,
			func() { w.scaleUp(i.service) },
			func() { w.stop(i, i != i.service.instances[0]) },
			func() { w.stop(i, false) },
			func() { w.cutPower(i) },
			func() { w.damage(i, never) },
			func() { w.killPipeline(c) },
			func() {
				name := "color"
				if strings.HasPrefix(other, c.prefix()) { // no key of the change
					name = "flag"
				}
				w.change(&fleetChange{layer: other, name: name, method: "put"})
			},
		)()
	}
	if w.finish(c).orphaned && w.hasStill(c) && w.oneIn(3) {
		w.runAgain(c)
	}
	return c
}

func (w *world) drawIncident() {
	s := drawFrom(w, w.services...)
	bad := &fleetChange{layer: drawFrom(w, s.layers...), name: "limit", method: w.drawMethod(), failsAfter: drawFrom(w, atStart, late), victim: drawFrom(w, s, nil)}
	if slices.Index(s.layers, bad.layer) == 2 {
		bad.name = "password"
	}
	switch {
	case w.oneIn(4): // pipelines undo most bad values before anybody can correct them
		bad.method = "put"
	case len(w.services) > 1 && w.oneIn(3): // services meet only here
		bad.layer, bad.name, bad.method = sharedLayer, "limit", drawFrom(w, "each", "each,50%")
		bad.victim, bad.failsAfter = w.services[len(w.services)-1], late
	}
	w.drawCourse(bad)
	if !w.hasStill(bad) {
		return
	}
	w.drawPause(late + 4*bad.failsAfter)
	if w.oneIn(5) { // the first correction is wrong, too
		w.drawCourse(&fleetChange{layer: bad.layer, name: bad.name, method: w.drawMethod(), failsAfter: drawFrom(w, atStart, late)})
		w.drawPause(2 * late)
	}
	if w.oneIn(3) {
		w.drawGoodChange()
	}
	viewer := drawFrom(w, "admin", "oncall")
	if w.oneIn(2) && w.followAdvice(viewer, drawFrom(w, "", "cfg/", s.own(), s.layers[0])) {
		w.check(w.checkHealing)
	}
	w.locked(func() { bad = w.liveBadChange() })
	if bad != nil {
		w.correct(bad, drawFrom(w, w.drawMethod(), "1", "each"))
	}
}

func (w *world) hasStill(c *fleetChange) (live bool) {
	w.locked(func() { live = w.isLive(c) })
	return live
}

// undoAsAdvised follows the advice of a status. Without any, it takes back the listed change that a person would pick.
// Of several bad values of one key, that is the oldest, whose command covers the later ones.
func (w *world) undoAsAdvised(viewer string, values ...*fleetChange) {
	oldest, bad := values[0], values[len(values)-1]
	v := w.lookAs(viewer, bad.layer)
	if !w.followAdvice(viewer, bad.layer) {
		for _, c := range v.Causes {
			for _, s := range c.Suspects {
				if s.Revision == oldest.revision && w.hasStill(bad) {
					w.takeBack(viewer, s)
				}
			}
		}
	}
	if w.hasStill(bad) {
		w.check(func() { w.breaks(adviceHeals, "the status shows no way to undo %s: %s", bad.value, v) })
	}
}

func (w *world) takeBack(viewer string, s wire.SuspectChange) {
	if r := s.Rollout; r != nil {
		w.command(viewer, fmt.Sprintf("rollout abort %s --revision %d", r.Prefix, r.Revision))
	}
	for _, u := range s.Undo {
		w.command(viewer, fmt.Sprintf("rollback %s --only=%s", u.Prefix, advice.JoinRevisions(u.Only)))
	}
	time.Sleep(delivery)
}

// If this fails, an incident goes wrong in a way that was seen on real processes, or that a seed has found.
func TestModelStories(t *testing.T) {
	t.Parallel()
	for name, tell := range fixedStories {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				tell(w)
				w.recover()
			})
		})
	}
}

// deployPlain starts a service with the default flags, and waits until it is healthy.
func (w *world) deployPlain(s fleetService, instances int) *fleetService {
	s.parallel, s.supervised = 1, true
	w.deploy(&s, instances)
	w.recover()
	return &s
}

var fixedStories = map[string]func(*world){
	"an outage hides a bad change": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "Follow", checked: true}, 2)
		w.begins(&w.outage, "the database fails")
		bad := w.change(&fleetChange{layer: web.own(), name: "color", method: "2", sickens: true, failsAfter: atStart})
		w.ends(&w.outage, "the database is back")
		w.resumeAfterOutage(bad)
	},
	"on call without the passwords": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec", passwords: true}, 6)
		bad := w.begin(&fleetChange{layer: web.own(), name: "size", method: "1,25%", failsAfter: late})
		w.pass(trialTime)
		w.killPipeline(bad)
		w.undoAsAdvised("oncall", w.finish(bad))
	},
	"put over a stuck stage": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig", cached: true}, 3)
		staged := w.begin(&fleetChange{layer: web.own(), name: "size", method: "1", failsAfter: late})
		w.pass(trialTime + delivery)
		w.killPipeline(staged)
		w.finish(staged)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: atStart})
		w.pass(2 * trialTime)
		w.followAdvice("admin", web.own())
		if w.hasStill(staged) {
			w.check(func() { w.breaks(stagesHoldBack, "the advice has given %s to all", staged.value) })
		}
		w.correct(bad, "put")
	},
	"crash loop after a put": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec", cached: true}, 4)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: late})
		w.pass(time.Minute)
		w.undoAsAdvised("oncall", bad)
	},
	"correction in stages with exec":   func(w *world) { w.correctPastRefuser("exec") },
	"correction in stages with render": func(w *world) { w.correctPastRefuser("render") },
	"shared default with each":         func(w *world) { w.harmYoungestService("each") },
	"shared default without each":      func(w *world) { w.harmYoungestService("1,25%") },
	"service that starts during the bake": func(w *world) {
		w.deployPlain(fleetService{name: "api", kind: "exec"}, 2)
		web := &fleetService{name: "web", kind: "exec", parallel: 1}
		bad := w.begin(&fleetChange{layer: sharedLayer, name: "limit", method: "each", failsAfter: late, victim: web})
		w.pass(late + expiry)
		w.deploy(web, 3)
		w.finish(bad)
	},
	"override during a stage": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 2)
		good := w.begin(&fleetChange{layer: sharedLayer, name: "color", method: "1"})
		w.pass(trialTime / 2)
		w.change(&fleetChange{layer: web.own(), name: "color", method: "put"})
		w.finish(good)
	},
	"death among namesakes": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "Follow"}, 2)
		w.pass(trialTime)
		w.cutPower(web.instances[0])
		w.pass(2 * expiry)
	},
	"good rollout during a crash loop": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 2)
		bad := w.change(&fleetChange{layer: sharedLayer, name: "limit", method: "put", failsAfter: late})
		w.pass(3 * late)
		good := w.begin(&fleetChange{layer: web.own(), name: "color", method: "rollout"})
		w.scaleUp(web)
		w.pass(2 * late)
		w.accept(w.finish(good))
		w.undoAsAdvised("admin", bad)
	},
	"crashes after a refusal": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 2)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: atStart})
		w.pass(trialTime)
		worse := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: late})
		w.pass(3 * late)
		w.undoAsAdvised("admin", bad, worse)
	},
	"failed correction of a crash loop": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig"}, 2)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: late})
		w.pass(3*late + expiry)
		w.change(&fleetChange{layer: web.own(), name: "size", method: "rollout", failsAfter: late})
		w.pass(expiry)
		w.correct(bad, "put")
	},
	"crash after a corrected crash loop": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 1)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: late})
		w.pass(3 * late)
		w.correct(bad, "put")
		w.pass(late)
		next := w.change(&fleetChange{layer: web.own(), name: "limit", method: "1", failsAfter: late})
		if !strings.Contains(next.output, "web1 died with the new values") {
			w.check(func() { w.breaks(statusIsTrue, "%s has caused one crash", next.value) })
		}
	},
	"turn of an instance in a crash loop": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec", cached: true}, 2)
		broken, sound := web.instances[0], web.instances[1]
		w.damage(broken, trialTime-delivery)
		w.pass(3 * (trialTime + restartTime))
		for range 8 { // either instance may get the first turn
			w.await(time.Minute, func() bool { return !broken.isUp() })
			w.await(time.Minute, broken.isUp)
			good := w.change(&fleetChange{layer: web.own(), name: "color", method: "put"})
			if !w.await(time.Minute, func() bool { return sound.current != nil && sound.current.values["color"] == good.value }) {
				w.check(func() { w.breaks(adviceHeals, "%s does not get %s", sound.name, good.value) })
			}
			w.pass(2 * trialTime)
		}
	},
	"silent crash loop amid changes": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig"}, 1)
		w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: late})
		for range 6 { // each process dies with other keys
			w.await(time.Minute, func() bool { return !web.instances[0].isUp() })
			w.change(&fleetChange{layer: web.own(), name: "color", method: "put"})
			w.await(time.Minute, web.instances[0].isUp)
			w.look(web.own())
		}
		w.change(&fleetChange{layer: web.own(), name: "size", method: "put"})
	},
	"refusal beside a broken machine": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec", cached: true}, 2)
		w.change(&fleetChange{layer: web.own(), name: "color", method: "rollout"})
		w.damage(web.instances[1], late)
		w.pass(late + 2*restartTime)
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "rollout", failsAfter: atStart})
		if w.hasStill(bad) {
			w.check(func() { w.breaks(crashesShow, "the pipeline has left %s in the store", bad.value) })
		}
	},
	"orderly stop during a trial": func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 2)
		good := w.begin(&fleetChange{layer: web.own(), name: "size", method: "rollout"})
		w.pass(trialTime / 2)
		for _, i := range web.instances {
			w.stop(i, false)
		}
		w.finish(good)
	},
}

// correctPastRefuser corrects a value while an instance has the turn that is not the oldest. However many
// changes follow a bad one, no further instance may try it.
func (w *world) correctPastRefuser(kind string) {
	web := w.deployPlain(fleetService{name: "web", kind: kind}, 4)
	for {
		bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", failsAfter: atStart})
		w.pass(trialTime)
		w.change(&fleetChange{layer: sharedLayer, name: "color", method: "put"})
		w.pass(trialTime)
		w.correct(bad, "1")
		var victims []*instance
		w.check(func() {
			victims = slices.DeleteFunc(slices.Clone(web.instances), func(i *instance) bool { return i.crashesOf(bad) == 0 })
			if len(victims) != 1 {
				w.breaks(stagesHoldBack, "%d instances have tried %s", len(victims), bad.value)
			}
		})
		if victims[0] != web.instances[0] {
			return
		}
	}
}

// harmYoungestService rolls out a shared default that crashes only that service. It must stop at one
// instance, unless the pipeline has warned.
func (w *world) harmYoungestService(stages string) {
	w.deployPlain(fleetService{name: "api", kind: "exec"}, 2)
	w.deployPlain(fleetService{name: "jobs", kind: "exec"}, 2)
	web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 6)
	bad := w.change(&fleetChange{layer: sharedLayer, name: "limit", method: stages, failsAfter: late, victim: web})
	w.check(func() {
		reached := slices.DeleteFunc(slices.Clone(web.instances), func(i *instance) bool {
			return !slices.ContainsFunc(i.programs, func(p *program) bool { return p.values[bad.name] == bad.value })
		})
		if len(reached) != 1 && !strings.Contains(bad.output, "has no canary for") {
			w.breaks(stagesHoldBack, "%s has reached %d instances of web without a warning: %s", bad.value, len(reached), bad.output)
		}
	})
}
