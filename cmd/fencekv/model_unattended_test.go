package main

import (
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// endsWithin is enough for all stages of a rollout, each with its timeout.
const endsWithin = 15 * time.Minute

// storedRecord is one write of a rollout's record. The model only learns from it how far the rollout has come.
type storedRecord struct {
	Phase       string
	Untested    string
	EndedByNode bool
	Stages      struct {
		Sizes  []string
		Number int
	}

	revision uint64
	at       time.Time
}

func (r storedRecord) hasEnded() bool {
	return r.Phase == wire.PhaseDone || r.Phase == wire.PhaseRolledBack || r.Untested != ""
}

func (r storedRecord) holdsBack() bool {
	return len(r.Stages.Sizes) > 0 && r.Stages.Number <= len(r.Stages.Sizes)
}

// pause holds back all messages from and to a command. Unlike after SIGSTOP, its timers still fire.
type pause struct {
	sim.Delays
	until atomic.Pointer[time.Time] // nil if the command was never paused
}

func (p *pause) Now() time.Duration {
	if until := p.until.Load(); until != nil {
		return max(0, time.Until(*until)) + p.Delays.Now()
	}
	return p.Delays.Now()
}

// unattendedNodes gives three nodes to few stories, because those take much longer.
func unattendedNodes(seed uint64) int {
	if seed%16 == 2 {
		return 3
	}
	return 1
}

// leaveUnattended gives CI the flag.
func (w *world) leaveUnattended() {
	w.locked(func() { w.repository.unattended = true })
	w.running.Go(w.recordRecords)
}

func (w *world) recordRecords() {
	for e, err := range w.viewers["admin"].Watch(w.t.Context(), wire.RolloutPrefix+w.repository.layer+"@rollout", 0) {
		if err != nil {
			continue
		}
		for _, k := range e.Changes {
			w.locked(func() { w.noteRecord(k) })
		}
	}
}

// drawUnattended is like drawMerges, but each job may be killed or paused, and leaders too.
func (w *world) drawUnattended() {
	w.drawRepository()
	w.drawUnattendedMerges()
	if w.oneIn(3) {
		w.drawHealingMerge()
	}
}

// What apply does without flags.
const (
	defaultStages = "each,25%"
	defaultBake   = time.Minute
)

// drawDefaults is drawUnattended for a job that runs apply FILE PREFIX/, and passes nothing else.
func (w *world) drawDefaults() {
	w.drawRepository()
	w.locked(func() { w.repository.plain, w.repository.stages, w.repository.bake = true, defaultStages, defaultBake })
	w.drawUnattendedMerges()
	w.drawHealingMerge()
}

func (w *world) drawUnattendedMerges() {
	w.leaveUnattended()
	bake := w.repository.bake
	for range drawFrom(w, 1, 1, 2) {
		var c *fleetChange
		if w.oneIn(4) {
			c = w.drawMergeAsOutageEnds()
		} else {
			w.drawTroubleBetweenRuns()
			c = w.drawMerge()
			w.drawPause(drawFrom(w, delivery, noticedWithin, healthBake, 2*healthBake))
			w.drawInterruption()
		}
		for range drawFrom(w, 0, 1, 1, 2, 2, 3) {
			if w.oneIn(3) {
				w.drawLeaderTrouble()
			} else {
				w.drawTroubleDuring(c)
			}
		}
		w.settle()
		w.locked(func() { w.repository.bake = bake })
	}
}

// drawMergeAsOutageEnds makes a change look like a cure. Some instances may need longer to recover than others.
func (w *world) drawMergeAsOutageEnds() *fleetChange {
	if !w.repository.plain { // a shorter bake is often over before the stages can end early
		w.locked(func() { w.repository.bake = healthyWithin + noticedWithin })
	}
	w.begins(&w.outage, "the database fails")
	w.drawPause(checkInterval)
	c := w.drawMerge()
	w.drawPause(drawFrom(w, trialTime, noticedWithin, healthyWithin))
	if w.oneIn(2) {
		w.drawInterruption()
	}
	w.ends(&w.outage, "the database is back")
	switch w.IntN(4) {
	case 0:
		for _, i := range w.instances("")[1:] {
			w.strike(&i.unwell, "the reconnect of "+i.name, drawFrom(w, checkInterval, noticedWithin, healthyWithin, healthyWithin))
		}
	case 1:
		w.drawPause(noticedWithin)
		w.strike(&w.outage, "the database", drawFrom(w, checkInterval, healingTime, noticedWithin))
	}
	return c
}

// drawInterruption kills or pauses the newest job. CI may retry it without waiting for its end.
func (w *world) drawInterruption() {
	job := w.repository.lastJob()
	if w.oneIn(4) {
		w.pauseJob(job, drawFrom(w, checkInterval, client.DefaultTTL, expiry, healthyWithin))
	} else {
		w.killPipeline(job)
	}
	switch w.IntN(12) {
	case 0, 1:
		w.retry()
	case 2, 3:
		w.drawPause(healthyWithin)
		w.retry()
	case 4:
		w.pass(expiry)
		w.drawPause(noticedWithin)
		w.writeBeside(w.repository.layer)
	case 5, 6: // while the job still has its lock
		w.writeBeside(w.repository.layer)
	}
}

func (w *world) pauseJob(job *fleetChange, d time.Duration) {
	w.locked(func() {
		if job.isRunning() {
			w.tell("the pipeline of %s is paused for %s", job.value, d)
			job.pause.until.Store(new(time.Now().Add(d)))
		}
	})
}

// retry starts CI's last command again, while the earlier one may still be alive.
func (w *world) retry() {
	r := w.repository
	var again fleetChange
	var inherits bool
	w.locked(func() {
		again, inherits = *r.lastJob(), w.isCovered()
		again.orphaned, again.stages, again.output = false, nil, ""
	})
	started := again.started
	w.startCommand(&again)
	w.locked(func() {
		r.jobs = append(r.jobs, &again)
		if inherits {
			again.started = started
		}
	})
}

// drawLeaderTrouble strikes at any moment. A single node is away only briefly, or all consumers would seem dead.
func (w *world) drawLeaderTrouble() {
	w.drawPause(drawFrom(w, checkInterval, healthyWithin))
	isAlone := len(w.store.Nodes) == 1
	switch {
	case isAlone && w.oneIn(2):
		w.pauseLeader(briefOutage)
	case isAlone:
		w.restartOnlyNode()
	case w.oneIn(2):
		w.pauseLeader(drawFrom(w, briefOutage, election, 2*expiry))
	default:
		w.killLeader()
	}
}

func (w *world) restartOnlyNode() {
	w.noteFailover("the node is killed, and starts again")
	w.store.Nodes[0].Kill()
	w.store.Nodes[0].Start()
	w.store.AwaitReady()
}

func (w *world) pauseLeader(d time.Duration) {
	leader := w.store.Leader()
	w.noteFailover("the leader is paused for " + d.String())
	leader.Pause(d)
	time.Sleep(d)
	w.noteFailover("its pause is over")
}

func (w *world) noteFailover(what string) {
	w.locked(func() {
		w.tell("%s", what)
		w.failover = time.Now()
	})
}

// settle waits until the jobs of the last merge have exited, and no node has anything left to do. It judges the end.
func (w *world) settle() {
	r := w.repository
	job := r.lastJob()
	if !w.await(endsWithin, func() bool { return !r.hasRunningJob() }) {
		w.t.Fatalf("the command for %s does not end:\n%s", job.value, job.output)
	}
	var isOwnEnd bool
	w.locked(func() {
		isOwnEnd = !job.orphaned && !slices.ContainsFunc(r.jobs, (*fleetChange).wasPaused) && job.started.Sub(w.failover) > election
	})
	if isOwnEnd {
		w.finishMerge(job)
	}
	w.pass(delivery)
	var isOrphan bool
	w.locked(func() { isOrphan = w.isCovered() })
	if isOrphan {
		tally.add("checked: promise "+orphanEnds, 1)
	}
	if !w.await(endsWithin, w.isSettled) {
		w.check(func() { w.breaks(orphanEnds, "the rollout of %s has no end, but %+v", job.value, r.lastRecord()) })
	}
	w.pass(2 * delivery)
	var end storedRecord
	w.locked(func() { end = r.lastRecord() })
	if !isOwnEnd && end.hasEnded() && end.Phase != wire.PhaseDone && end.at.After(job.started) {
		w.checkFailedMerge(job)
	}
	w.await(time.Hour, func() bool { return r.last.exited })
}

// If this fails, a rollout ends worse because its job has died.
func TestModelUnattended(t *testing.T) {
	t.Parallel()
	for name, tell := range fixedUnattended {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				w.newRepository("cfg/web/", "each")
				w.repository.isStrict = true
				w.leaveUnattended()
				tell(w)
				w.settle()
			})
		})
	}
}

var fixedUnattended = map[string]func(*world){
	"another write in the node's last stage": func(w *world) {
		web := w.deployChecked(3)
		bad := w.merge(&fleetChange{name: "limit", sickens: true, overloads: true, failsAfter: checkInterval, victim: web, spares: web.instances[0]})
		w.pass(noticedWithin)
		w.killPipeline(bad)
		w.await(time.Hour, func() bool { return w.isSettled() || !bad.reachedAll.IsZero() })
		w.pass(2 * checkInterval)
		w.writeBeside(sharedLayer)
	},
	"a value that fails every second check": func(w *world) {
		w.deployChecked(3)
		bad := w.merge(makeFlap(&fleetChange{name: "limit"}))
		w.pass(checkInterval)
		w.killPipeline(bad)
		w.settle()
		w.check(func() { w.checkFlappingChange(bad) })
	},
	"a quick retry in the last stage": func(w *world) {
		web := w.deployChecked(2)
		bad := w.merge(&fleetChange{name: "limit", sickens: true, overloads: true, failsAfter: checkInterval, victim: web})
		w.await(time.Hour, func() bool { return !bad.reachedAll.IsZero() })
		w.killPipeline(bad)
		w.retry()
	},
	"another layer is mended while the node waits for a turn": func(w *world) {
		w.deployChecked(2)
		w.repository.stages = "rollout"
		w.change(&fleetChange{layer: sharedLayer, name: "shape", method: "put", failsAfter: atStart})
		w.pass(2 * trialTime)
		good := w.merge(&fleetChange{name: "color"})
		w.pass(trialTime)
		w.killPipeline(good)
		w.pass(expiry + checkInterval)
		w.writeBeside(sharedLayer)
		w.settle()
		w.check(func() {
			if end := w.repository.lastRecord(); end.Phase != wire.PhaseDone {
				w.breaks(orphanEnds, "its job would have finished the rollout, but it is %+v", end)
			}
		})
	},
}

// The callers of the methods below hold w.mu, or are the story's goroutine.

func (r *repository) lastJob() *fleetChange { return r.jobs[len(r.jobs)-1] }

// The callers of the methods below hold w.mu.

func (r *repository) lastRecord() (last storedRecord) {
	if len(r.records) > 0 {
		last = r.records[len(r.records)-1]
	}
	return last
}

func (r *repository) hasRunningJob() bool {
	return slices.ContainsFunc(r.jobs, (*fleetChange).isRunning)
}

func (c *fleetChange) isRunning() bool { return c.alive.Err() == nil }

func (c *fleetChange) wasPaused() bool { return c.pause.until.Load() != nil }

func (w *world) isSettled() bool { return !w.repository.hasRunningJob() && !w.isCovered() }

// isCovered reports whether a node must continue the latest rollout if its job is gone.
func (w *world) isCovered() bool { return w.owesEndBefore(newestRevision) }

// owesEndBefore reports whether a node must end the latest rollout in the store before a revision. It must if that has
// no end, and later writes have left one of its keys.
func (w *world) owesEndBefore(before uint64) bool {
	records := slices.DeleteFunc(slices.Clone(w.repository.records), func(r storedRecord) bool { return r.revision >= before })
	for _, r := range slices.Backward(records) {
		if r.hasEnded() {
			break
		}
		own, hasWritten := map[string]bool{}, false
		for _, s := range w.writes {
			switch {
			case !strings.HasPrefix(s.key, w.repository.layer), s.revision < r.revision, s.revision >= before:
			case s.revision == r.revision:
				own[s.key], hasWritten = true, true
			default:
				delete(own, s.key)
			}
		}
		if hasWritten {
			return len(own) > 0
		}
	}
	return false
}

func (w *world) noteRecord(k wire.WatchedKey) {
	r := w.repository
	record, previous, job := storedRecord{revision: k.Revision, at: w.storedAt(k)}, r.lastRecord(), r.lastJob()
	value, _ := k.Bytes()
	if err := json.Unmarshal(value, &record); err != nil {
		w.t.Error(err)
	}
	r.records = append(r.records, record)
	w.tell("  revision %d: the rollout is %s in stage %d, untested %q, ended by a node %t",
		k.Revision, record.Phase, record.Stages.Number, record.Untested, record.EndedByNode)
	if previous.holdsBack() && !previous.hasEnded() && !record.hasEnded() && record.Stages.Number > len(previous.Stages.Sizes) {
		w.checkLastStage(job, record.at)
	}
	if record.EndedByNode {
		job := *job // CI may run it again meanwhile
		time.AfterFunc(delivery/2, func() { w.locked(func() { w.checkEndByNode(&job, record) }) })
	}
}

// checkEndByNode is called when the model has seen the keys that were written together with the record.
func (w *world) checkEndByNode(c *fleetChange, end storedRecord) {
	tally.add("checked: a node has ended a rollout as "+end.Phase, 1)
	switch {
	case time.Since(w.failover) > election && !w.owesEndBefore(end.revision): // the model's two watches may differ until then
		w.breaks(orphanEnds, "a node has ended a rollout that it must leave alone")
	case end.Phase == wire.PhaseDone:
		w.checkSuccess(c, end.at)
	default:
		w.checkUndoHelps(c)
	}
}

// checkLastStage is called when the last stage has opened. If no canary has had a whole bake, all that were held back
// must have been failing, and their services must have needed the change.
func (w *world) checkLastStage(c *fleetChange, opened time.Time) {
	var heldBack []*instance
	for _, i := range w.instances(c.layer) {
		hasChange := func(p *program, _ time.Time) bool {
			return !slices.ContainsFunc(c.parts(), func(part *fleetChange) bool { return !p.values.has(part) })
		}
		switch {
		case i.wasAlways(opened.Add(delivery-w.repository.bake), opened.Add(delivery-w.repository.bake), hasChange):
			return
		case !i.wasAlways(opened.Add(-delivery), opened.Add(-delivery), hasChange):
			heldBack = append(heldBack, i)
		}
	}
	if len(heldBack) == 0 {
		return
	}
	tally.add("checked: promise "+onlyCureHurries, 1)
	isFalse := false
	for _, i := range heldBack {
		if i.wasAlways(opened.Add(-provenAfter), opened.Add(-delivery), (*program).worksAt) {
			w.breaks(onlyCureHurries, "%s works without %s, and gets it before the end of the bake", i.name, c.value)
		}
		old := i.programAt(opened.Add(-delivery))
		isFalse = isFalse || old != nil && !slices.ContainsFunc(i.service.instances, func(other *instance) bool { return !other.suits(old.values) })
	}
	if isFalse {
		w.excuse(onlyCureHurries, falseCure)
	}
}
