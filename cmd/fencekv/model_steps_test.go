package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/configuration/rollouts"
)

// fleetChange gives one key a value that no other change has.
type fleetChange struct {
	layer, name string
	method      string        // put, apply, rollout, or the sizes of stages
	failsAfter  time.Duration // never for a good value
	victim      *fleetService // nil if a bad value harms all
	above       bool          // apply gets the prefix above the layer
	corrects    bool          // it replaces a bad value
	alsoIn      string        // a layer in which apply also writes the harmless key "shape"; may be empty
	repeats     bool          // it has --repeat-trial
	target      bool          // its strategy is in a target file
	plain       bool          // its command has no flag and no target, so its method must be defaultStages
	stops       bool          // the bad value makes a liveness probe stop the process in good order
	retired     bool          // it was good until it was replaced, and only a restore brings it back
	sickens     bool          // the bad value ends no process, and only a health check notices it
	standby     bool          // programs with this value don't need the database of an outage
	overloads   bool          // the sickening value has its effect only once all instances of its victim have it
	flaps       bool          // the sickening value only fails every second check
	bake        time.Duration // zero for one that is just long enough
	flags       string        // further ones for its command
	spares      *instance     // that the bad value doesn't harm; may be nil
	rotates     bool          // the value is the database's new password
	merged      settings      // all files of the repository; nil unless CI applies them

	*machine // of its command
	w        *world
	value    string
	revision uint64       // 0 until it is written
	replaces *fleetChange // nil if the key had its first value
	written  time.Time
	stages   []time.Time // when the pipeline has announced each
	output   string
	exited   bool
	code     int
	orphaned bool // its pipeline was killed
	accepted bool // somebody has then given it to all
	aborted  bool // somebody has undone it on purpose

	retrial       time.Time // when a later run has aborted its stages, and begun them again; may be zero
	reachedAll    time.Time // when an overloading value has begun to act
	firstWrite    int       // how many writes the store had before its first command
	writesAtStart int       // the same for its last command
	started       time.Time // its last command, or the one whose duty to undo that has inherited
	pause         *pause    // of that command
}

func (c *fleetChange) isBad() bool { return c != nil && c.failsAfter != never }

func (c *fleetChange) harms(s *fleetService) bool {
	return c.isBad() && (c.victim == nil || c.victim == s)
}

func (c *fleetChange) harmsInstance(i *instance) bool { return c.harms(i.service) && c.spares != i }

func (c *fleetChange) isWatched() bool {
	return !slices.Contains([]string{"put", "now", "apply"}, c.method)
}

func (c *fleetChange) isStaged() bool { return c.isWatched() && c.method != "rollout" }

// isRetrial reports whether a write of its value comes from a run that has found its stages unable to pass.
func (c *fleetChange) isRetrial(revision uint64) bool {
	return c.merged == nil && c.isStaged() && c.orphaned && c.isRunning() && c.w.valueAt(c.layer+c.name, revision-1) != c.value
}

// prefix returns the prefix of its rollout.
func (c *fleetChange) prefix() string {
	if c.above {
		return strings.SplitAfter(c.layer, "/")[0]
	}
	return c.layer
}

// shapeOf begins the value of a change's second key.
const shapeOf = "shape-of-"

// values returns those that its command gives to its layer.
func (c *fleetChange) values() settings {
	if c.merged != nil {
		return maps.Clone(c.merged)
	}
	return settings{c.name: c.value}
}

func (c *fleetChange) file() string {
	layers := map[string]settings{c.layer: c.values()}
	if c.alsoIn != "" {
		if layers[c.alsoIn] == nil {
			layers[c.alsoIn] = settings{}
		}
		layers[c.alsoIn]["shape"] = shapeOf + c.value
	}
	var document any = layers[c.layer]
	if c.above {
		folders := map[string]settings{}
		for layer, values := range layers {
			folders[strings.Split(layer, "/")[1]] = values
		}
		document = folders
	}
	text, _ := json.Marshal(document) // it has only texts
	return string(text)
}

func (c *fleetChange) commandLine() string {
	if c.method == "put" {
		return "put " + c.layer + c.name + " " + c.value
	}
	if c.method == "now" {
		return "put --now " + c.layer + c.name + " " + c.value
	}
	line, bake := "apply - "+c.prefix(), 2*time.Second
	if c.failsAfter == late { // no shorter bake is sure to see the crash
		bake = late + expiry
		if len(c.w.store.Nodes) > 1 {
			bake += election
		}
	}
	timeout := 45 * time.Second
	if c.target {
		bake, timeout = max(bake, targetBake), targetTimeout
	}
	if slices.ContainsFunc(c.w.services, func(s *fleetService) bool { return s.checked }) {
		bake, timeout = healthBake, healthTimeout
	}
	bake = cmp.Or(c.bake, bake)
	const attended = " --unattended=false" // the story ends the rollout of a killed job
	switch {
	case c.plain:
		return line
	case c.merged != nil && c.w.repository.unattended:
		return "apply " + c.writeTarget(c.w.repository.bake, timeout)
	case c.merged != nil:
		return "apply --take-over " + c.writeTarget(c.w.repository.bake, timeout) + attended
	case c.target:
		return "apply " + c.writeTarget(bake, timeout) + attended
	case !c.isWatched():
		return line + " --rollout=false"
	}
	var stages string
	if c.isStaged() {
		stages = c.method
	}
	return line + fmt.Sprintf(" --rollout --rollout-timeout %s --bake %s --stages=%s --repeat-trial=%t", timeout, bake, stages, c.repeats) + attended
}

// Write gets the output of the command.
func (c *fleetChange) Write(text []byte) (int, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	if c.alive.Err() != nil {
		return len(text), nil
	}
	c.output += string(text)
	if strings.HasPrefix(string(text), fmt.Sprintf("stage %d of ", len(c.stages)+1)) {
		c.stages = append(c.stages, time.Now())
		c.w.tell("  %s: %s", c.value, strings.TrimSpace(string(text)))
	}
	return len(text), nil
}

// deploy starts a new service.
func (w *world) deploy(s *fleetService, instances int) *fleetService {
	s.layers = []string{sharedLayer, s.own()}
	w.preset(s.own(), "size")
	if s.overrides {
		w.preset(s.own(), "limit")
	}
	if s.kind == "Follow" {
		s.layers = s.layers[1:]
	} else if s.passwords {
		s.layers = append(s.layers, "secrets/"+s.name+"/")
		w.preset(s.layers[2], "password")
	}
	w.grant(s.name, "read,rollout", s.layers...)
	w.locked(func() {
		w.services = append(w.services, s)
		w.tell("%s is deployed: %s of %s, cached %t, supervised %t, renamed %t, parallel %d", s.name, s.kind, s.layers, s.cached, s.supervised, s.renamed, s.parallel)
		if s.checked {
			w.tell("  it has a health check: hangs %t, startup %s", s.hangs, s.startup)
		}
	})
	for range instances {
		w.scaleUp(s)
	}
	return s
}

func (s *fleetService) own() string { return "cfg/" + s.name + "/" }

func (w *world) scaleUp(s *fleetService) {
	w.locked(func() {
		i := &instance{w: w, service: s, name: fmt.Sprint(s.name, len(s.instances)+1)}
		s.instances = append(s.instances, i)
		i.start()
	})
	time.Sleep(100 * time.Millisecond)
}

// stop ends an instance in good order. It starts again unless it retires.
func (w *world) stop(i *instance, retires bool) {
	w.locked(func() {
		if i.isUp() {
			i.retired = retires
			i.last().end(stopped)
		}
	})
}

func (w *world) cutPower(i *instance) {
	w.locked(func() {
		if i.isUp() {
			i.failures = append(i.failures, fleetFailure{at: time.Now(), silent: true})
			i.last().end(killed)
		}
	})
}

// damage crashes the program of an instance. From now on it fails that long after each start.
func (w *world) damage(i *instance, defect time.Duration) {
	w.locked(func() {
		if i.service.kind != "render" {
			i.defect = cmp.Or(defect, i.defect)
			i.current.crash(nil)
		}
	})
}

func (w *world) killLeader() {
	leader := w.store.Leader()
	w.locked(func() {
		w.tell("the leader is killed")
		w.failover = time.Now()
	})
	leader.Kill()
	w.store.Leader()
	leader.Start()
}

// begin starts the command that makes a change.
func (w *world) begin(c *fleetChange) *fleetChange {
	w.makeUp(c)
	w.startCommand(c)
	w.await(time.Minute, func() bool { return c.exited || c.revision != 0 })
	return c
}

// makeUp gives a change its value.
func (w *world) makeUp(c *fleetChange) {
	w.locked(func() {
		w.changes = append(w.changes, c)
		c.w, c.firstWrite = w, len(w.writes)
		c.value = fmt.Sprint(map[time.Duration]string{never: "good", atStart: "refused", late: "crashing"}[c.failsAfter], len(w.changes))
		if c.sickens {
			c.value = fmt.Sprint("sickening", len(w.changes), "-after-", c.failsAfter)
		}
		if c.flaps {
			c.value = fmt.Sprint("flapping", len(w.changes))
		}
		if c.rotates {
			c.value = fmt.Sprint("password", len(w.changes))
		}
		if c.overloads {
			c.value += "-of-load"
		}
		if c.victim != nil {
			c.value += "-for-" + c.victim.name
		}
		if c.spares != nil {
			c.value += "-but-" + c.spares.name
		}
	})
}

// runAgain repeats the command of a pipeline that was killed.
func (w *world) runAgain(c *fleetChange) {
	w.await(time.Hour, func() bool { return c.exited })
	w.startCommand(c)
	w.finish(c)
}

func (w *world) startCommand(c *fleetChange) {
	m, principal := w.newMachine(), "admin"
	if c.merged != nil {
		principal = "ci"
	}
	pause := &pause{Delays: m.delays}
	m.delays = pause
	w.locked(func() {
		c.machine, c.pause, c.exited, c.started = m, pause, false, time.Now()
		c.writesAtStart = len(w.writes)
		w.tell("%s=%s: fencekv %s", c.name, c.value, c.commandLine())
	})
	w.running.Go(func() {
		defer m.kill()
		app := &cli.App{Dial: m.dial, Stdin: strings.NewReader(c.file())}
		code := w.execute(m.alive, principal, app, c, c.commandLine()+" --yes "+c.flags)
		w.locked(func() {
			c.exited, c.code = true, code
			if code != 0 && m.alive.Err() == nil {
				_, why, _ := strings.Cut(c.output, "fencekv: ")
				w.tell("  %s: exit code %d: %s", c.value, code, strings.TrimSpace(why))
			}
			if code == 0 && c.isWatched() {
				w.tell("  %s: exit code 0", c.value)
				w.checkSuccess(c, time.Now())
			}
		})
	})
}

// finish waits for the command of a change.
func (w *world) finish(c *fleetChange) *fleetChange {
	if !w.await(20*time.Minute, func() bool { return c.alive.Err() != nil }) {
		w.t.Fatalf("the command for %s does not end:\n%s", c.value, c.output)
	}
	if c.orphaned {
		w.pass(expiry)
	}
	w.pass(delivery)
	w.check(func() {
		if c.code != 0 {
			w.checkUndoHelps(c)
		}
		if w.expectsRules() {
			w.checkOutcome(c)
		}
	})
	return c
}

func (w *world) change(c *fleetChange) *fleetChange { return w.finish(w.begin(c)) }

func (w *world) killPipeline(c *fleetChange) {
	w.locked(func() {
		if !c.exited && c.isWatched() {
			w.tell("the pipeline of %s is killed", c.value)
			c.orphaned = true
			c.kill()
		}
	})
}

// correct replaces the value of a bad change.
func (w *world) correct(bad *fleetChange, method string) {
	c := w.change(&fleetChange{layer: bad.layer, name: bad.name, method: method, corrects: true})
	w.check(func() { w.checkCorrection(c) })
	if c.code != 0 && method != "apply" {
		w.correct(bad, "apply")
	}
}

// command runs a command line, and returns its output and its exit code.
func (w *world) command(principal, line string) (string, int) {
	m := w.newMachine()
	defer m.kill()
	var out strings.Builder
	code := w.execute(w.t.Context(), principal, &cli.App{Dial: m.dial}, &out, line+" --yes")
	w.locked(func() { w.tell("%s runs fencekv %s: exit code %d", principal, line, code) })
	return out.String(), code
}

// accept ends the rollout of a change if it is stuck.
func (w *world) accept(c *fleetChange) {
	if r := w.look(c.prefix()).Rollout; r != nil && rollouts.IsUnfinished(r.Phase) {
		w.locked(func() { c.accepted = true })
		w.command("admin", fmt.Sprintf("rollout accept %s --revision %d", r.Prefix, r.Revision))
	}
}

// followAdvice runs each undo that a status prints, and reports whether there was one.
func (w *world) followAdvice(viewer, prefix string) bool {
	status, _ := w.command(viewer, "rollout status "+prefix)
	undos := advisedUndo.FindAllStringSubmatch(status, -1)
	for _, undo := range undos {
		if out, code := w.command(viewer, undo[1]); code != 0 {
			w.check(func() { w.breaks(adviceHeals, "the advice fails:\n%s%s", status, out) })
		}
	}
	time.Sleep(delivery)
	return len(undos) > 0
}

// recover repairs and starts all instances. They must then get the values of the store, and count as healthy.
func (w *world) recover() {
	for _, c := range w.changes {
		if c.alsoIn != "" && c.isStaged() && (c.orphaned || c.code != 0) { // a correction of one key leaves the other held back
			w.accept(c)
		}
	}
	w.locked(func() {
		w.tell("all instances are repaired")
		for _, i := range w.instances("") {
			if i.defect != never {
				i.defect = never
				i.last().end(stopped)
			}
		}
	})
	for _, s := range w.services {
		var accident bool
		w.locked(func() { accident = s.kind == "exec" && s.has((*program).hasFailedTrialByAccident) })
		if accident { // exec tries such values again only after a write
			w.command("admin", "put "+s.own()+"size "+firstValues+s.name)
		}
	}
	var behind *instance
	healed := w.await(max(2*time.Minute, w.slowestDelivery()), func() bool {
		behind = nil
		for _, i := range slices.Backward(w.instances("")) {
			if time.Since(i.last().ended) > restartTime {
				i.start()
			}
			works := i.isUp() && i.current != nil && i.current.hasWorked() && maps.Equal(i.current.values, w.settingsAt(i.service, "", newestRevision))
			if !works && !i.retired {
				behind = i
			}
		}
		return behind == nil
	})
	if !healed {
		w.check(func() { w.breaks(correctionArrives, "%s does not get the values of the store", behind.name) })
	}
	w.awaitAllClear()
	w.look("cfg/")
}

// await lets time pass until done is true, which it calls with w.mu held. Meanwhile people look at the status.
func (w *world) await(limit time.Duration, done func() bool) (ok bool) {
	const tick = 250 * time.Millisecond
	for end := time.Now().Add(limit); ; time.Sleep(min(tick, time.Until(end))) {
		w.check(func() { ok = done() })
		if ok || !time.Now().Before(end) {
			return ok
		}
		if w.glances.IntN(8) == 0 {
			prefixes := append(w.layers(), "cfg/")
			w.look(prefixes[w.glances.IntN(len(prefixes))])
		}
	}
}

func (w *world) pass(d time.Duration) { w.await(d, func() bool { return false }) }
