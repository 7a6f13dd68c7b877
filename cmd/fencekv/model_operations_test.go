package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// operations are stories in which the fleet or the store moves for ordinary reasons.
var operations = []func(*world){
	(*world).drawDeployment, (*world).drawRestore, (*world).drawCleanExits, (*world).drawScaleToZero,
	(*world).drawBriefOutage, (*world).drawDeletedPod,
}

var anyKind = []string{"exec", "exec", "exec", "exec", "render", "Follow", "FollowConfig", "FollowConfig"}

// drawService deploys a service of one of some kinds.
func (w *world) drawService(name string, kinds ...string) *fleetService {
	return w.deploy(&fleetService{
		name: name, kind: drawFrom(w, kinds...), parallel: drawFrom(w, 1, 1, 1, 2, 0),
		passwords: w.oneIn(2), overrides: w.oneIn(4), cached: w.oneIn(3), supervised: !w.oneIn(4), renamed: w.oneIn(2),
	}, drawFrom(w, 1, 2, 2, 3))
}

func (w *world) drawWatchedMethod() string { return drawFrom(w, "rollout", "1", "1,50%", "each") }

// drawDeployment replaces each instance of a service once, at any time during a rollout that repeats its trials.
func (w *world) drawDeployment() {
	s := w.drawService("web", anyKind...)
	w.recover()
	c := w.begin(&fleetChange{
		layer: s.own(), name: "size", method: w.drawWatchedMethod(), failsAfter: drawFrom(w, never, never, late), repeats: true,
	})
	w.drawPause(3 * trialTime)
	how := drawFrom(w, stopped, exited, killed)
	for _, i := range s.instances {
		w.replace(i, how)
	}
	w.finish(c)
	w.check(func() { w.checkRepeatedTrial(c) })
}

// drawRestore brings back a value that has been replaced, and may not work any more.
func (w *world) drawRestore() {
	s := w.drawService("web", anyKind...)
	w.recover()
	layer, name := s.own(), "size"
	if len(s.layers) == 3 {
		layer, name = s.layers[2], "password"
	}
	old := w.change(&fleetChange{layer: layer, name: name, method: "put"})
	w.recover()
	w.backUp()
	if w.oneIn(4) { // the keys stay, so consumers keep revisions that the restore discards
		w.scaleUp(s)
		w.recover()
		w.restore()
		w.pass(expiry)
		bad := w.change(&fleetChange{layer: layer, name: name, method: "put", failsAfter: atStart})
		w.pass(trialTime)
		w.undoAsAdvised("admin", bad)
		return
	}
	w.change(&fleetChange{layer: layer, name: name, method: "put"})
	w.recover()
	w.locked(func() { old.failsAfter, old.retired = drawFrom(w, atStart, atStart, late), true })
	w.restore()
	w.pass(expiry + 3*old.failsAfter)
	w.look(layer)
	w.correct(old, w.drawMethod())
}

// drawCleanExits lets programs exit as those with a client of 0.5.0 do, and then makes a change in stages.
func (w *world) drawCleanExits() {
	s := w.drawService("web", "Follow", "FollowConfig")
	w.recover()
	for range s.loopLength() {
		for _, i := range s.instances {
			w.replace(i, exited)
		}
	}
	c := w.change(&fleetChange{layer: s.own(), name: "size", method: drawFrom(w, "1", "each"), failsAfter: drawFrom(w, never, never, atStart, late)})
	w.check(func() { w.checkStagesAfterExits(c) })
	if c.isBad() && w.hasStill(c) {
		w.command("admin", fmt.Sprintf("rollout abort %s --revision %d", c.prefix(), c.revision))
	}
}

// drawScaleToZero changes two services together, of which one loses its instances before or during that.
func (w *world) drawScaleToZero() {
	api, web := w.drawService("api", anyKind...), w.drawService("web", anyKind...)
	w.recover()
	c := &fleetChange{layer: api.own(), name: "size", method: w.drawWatchedMethod(), above: true, alsoIn: web.own()}
	if w.oneIn(2) {
		w.retire(web)
		w.pass(delivery)
		w.begin(c)
	} else {
		c.failsAfter, c.repeats = late, true
		w.begin(c)
		w.drawPause(2 * trialTime)
		w.retire(api)
	}
	w.finish(c)
	w.check(func() {
		w.checkUntried(c)
		if c.repeats {
			w.checkRepeatedTrial(c)
		}
	})
}

// drawBriefOutage makes a change while the database is away that the program's check needs.
func (w *world) drawBriefOutage() {
	s := w.deployPlain(fleetService{name: "web", kind: "FollowConfig", checksDatabase: true, cached: w.oneIn(2)}, drawFrom(w, 1, 2))
	w.locked(func() {
		w.tell("the database is away for %s", briefOutage)
		w.databaseBack = time.Now().Add(briefOutage)
	})
	c := w.change(&fleetChange{layer: s.own(), name: "size", method: w.drawMethod(), corrects: true})
	w.check(func() { w.checkCorrection(c) })
}

// drawDeletedPod deletes an instance that keeps crashing. Later, a bad change in stages is undone.
func (w *world) drawDeletedPod() {
	s := w.deployPlain(fleetService{name: "web", kind: "exec", cached: true, renamed: w.oneIn(2)}, 2)
	pod := drawFrom(w, s.instances...)
	w.damage(pod, late)
	w.await(time.Minute, func() bool { return len(pod.failures) == 2 && !pod.isUp() })
	w.locked(func() {
		w.tell("%s is deleted", pod.name)
		pod.retired = true
	})
	time.Sleep(expiry)
	w.change(&fleetChange{layer: s.own(), name: "size", method: drawFrom(w, "1", "each"), failsAfter: late})
}

// retire scales a service to zero.
func (w *world) retire(s *fleetService) {
	for _, i := range s.instances {
		w.stop(i, true)
	}
}

// replace ends an instance as a deployment does, and waits until it is back. Only an instance that is stopped
// says that its end is meant.
func (w *world) replace(i *instance, how string) {
	var old *life
	w.locked(func() { old = i.last() })
	if how == stopped {
		w.stop(i, false)
	} else {
		w.cutPower(i)
		i.startAfter(restartTime)
	}
	if how == exited {
		w.releaseReport(old)
	}
	w.pass(restartTime + trialTime + delivery)
}

// releaseReport ends the report of a process without a farewell. The Go client can't do that.
func (w *world) releaseReport(l *life) {
	admin := w.viewers["admin"]
	reports, err := admin.Tree(w.t.Context(), "rollouts/")
	if err != nil {
		w.t.Fatal(err)
	}
	for key, report := range reports.Keys {
		if !strings.Contains(string(report.Value), fmt.Sprint(`"startedMs":`, l.started.UnixMilli())) {
			continue
		}
		if _, err := admin.Revoke(w.t.Context(), key); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) backUp() {
	w.mustRun("backup " + w.backupFile())
	w.locked(func() { w.backedUp = slices.Clone(w.writes) })
}

// restore previews and restores the backup. No watch shows what that changes, so it records that itself.
func (w *world) restore() {
	preview := w.mustRun("restore --dry-run " + w.backupFile())
	out := w.mustRun("restore -o json " + w.backupFile())
	var done wire.Restored
	if err := json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &done); err != nil {
		w.t.Fatal(err)
	}
	revision := done.Above
	w.check(func() {
		w.restored, w.restoredAt = revision, time.Now()
		saved := map[string]string{}
		for _, s := range w.backedUp {
			saved[s.key] = s.value
		}
		for _, s := range slices.Clone(w.writes) {
			changes := w.valueAt(s.key, newestRevision) != saved[s.key]
			if changes {
				w.writes = append(w.writes, storedWrite{revision, s.key, saved[s.key], time.Now()})
			}
			if changes && !strings.Contains(preview, s.key) || strings.Contains(preview, s.value) {
				w.breaks(statusIsTrue, "the preview must name the keys that change, such as %s, and no values:\n%s", s.key, preview)
			}
		}
	})
	w.watchWrites(revision)
}

func (w *world) backupFile() string { return filepath.Join(w.dir, "store.fksnap") }

func (w *world) mustRun(line string) string {
	out, code := w.command("admin", line)
	if code != 0 {
		w.t.Fatalf("%s: %s", line, out)
	}
	return out
}
