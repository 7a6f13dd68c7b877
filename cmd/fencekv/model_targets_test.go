package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// targetStories have processes that stop in good order during the rollout of a target.
var targetStories = []func(*world){(*world).drawTasks, (*world).drawRecycledWorkers}

const (
	targetBake    = 10 * time.Second // at least
	targetTimeout = 100 * time.Second
)

// writeTarget returns the path of a target that reads the change from standard input.
func (c *fleetChange) writeTarget(bake, timeout time.Duration) string {
	version := 1
	if c.merged != nil {
		version = 2
	}
	text := fmt.Sprintf("fencekvTarget: %d\nprefix: %s\nsource: '-'\nprune: false\nstages: [%s]\nbake: %s\nrollout-timeout: %s\n",
		version, c.prefix(), strings.TrimPrefix(c.method, "rollout"), bake, timeout)
	path := filepath.Join(c.w.dir, c.value+".target.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.w.t.Error(err)
	}
	return path
}

// beginTarget draws a value that is good, crashes processes, or has them stopped.
func (w *world) beginTarget(s *fleetService) *fleetChange {
	return w.begin(&fleetChange{
		layer: s.layers[0], name: "color", method: drawFrom(w, "rollout", "1", "each", "each,25%", "each,50%"),
		failsAfter: drawFrom(w, never, late), stops: !w.oneIn(3), repeats: true, target: true,
	})
}

// drawTasks runs a short task again and again, with the principal of the service or its own. There may also be a
// deployment.
func (w *world) drawTasks() {
	web := w.drawService("web", anyKind...)
	pods, owner := web.instances, web
	if w.oneIn(3) {
		owner = w.deploy(&fleetService{name: "jobs", kind: "FollowConfig"}, 0)
	}
	w.recover()
	time.Sleep(time.Minute) // so its processes are known to stay up
	c := w.beginTarget(web)
	w.drawPause(targetBake)
	w.scaleUp(owner)
	w.recycle(c.alive, owner.instances[len(owner.instances)-1], drawFrom(w, delivery, 2*trialTime), drawFrom(w, 3*time.Second, 12*time.Second))
	if w.oneIn(2) {
		w.drawPause(targetBake)
		startsFirst := w.oneIn(2)
		for _, i := range pods {
			if startsFirst {
				w.scaleUp(web)
			}
			w.stop(i, startsFirst)
			w.pass(restartTime + trialTime)
		}
	}
	w.finish(c)
	w.check(func() { w.checkTarget(c, false) })
	w.recover()
}

// drawRecycledWorkers ends each process after a time that is well below or above the bake.
func (w *world) drawRecycledWorkers() {
	web := w.drawService("web", anyKind...)
	w.recover()
	life, began := drawFrom(w, targetBake/2, 2*targetBake, 3*targetBake), time.Now()
	ctx, cancel := context.WithCancel(w.t.Context())
	for _, i := range web.instances {
		w.recycle(ctx, i, life, restartTime)
		w.drawPause(life / 3)
	}
	time.Sleep(time.Until(began.Add(3*(life+restartTime) + delivery))) // the first has just started again
	c := w.finish(w.beginTarget(web))
	cancel()
	w.check(func() { w.checkTarget(c, c.stops || life < c.failsAfter) })
	w.recover()
}

// recycle stops an instance after each life, and starts it after each pause, until ctx ends.
func (w *world) recycle(ctx context.Context, i *instance, life, pause time.Duration) {
	sleep := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return true
		case <-ctx.Done():
			return false
		}
	}
	w.running.Go(func() {
		for sleep(life) {
			w.stop(i, true)
			if !sleep(pause) {
				return
			}
			w.locked(func() {
				i.retired = false
				i.start()
			})
		}
	})
}

// checkTarget is called with w.mu held. A good change must pass. A bad one may do so only if recycling hides its failure.
func (w *world) checkTarget(c *fleetChange, mayBeHidden bool) {
	hasPassed := w.isLive(c) || len(c.stages) > 1
	switch {
	case !c.isBad() && c.code != 0:
		w.breaks(adviceHeals, "orderly stops have failed the rollout of %s:\n%s", c.value, c.output)
	case !c.isBad(), !hasPassed:
	case mayBeHidden:
		tally.add("exception: "+string(recycledWorkers), 1)
	default:
		w.breaks(stagesHoldBack, "%s has passed a stage, although its service has not stayed healthy for the bake", c.value)
	}
}
