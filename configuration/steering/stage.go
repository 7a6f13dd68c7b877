package steering

import (
	"math"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// bake is one attempt to bake a stage.
type bake struct {
	end       time.Time
	canaries  int  // as in State, when it began
	isClosing bool // the next status is read after its end, and after the job's check

	flapsSince time.Time // since when each status has had FlapsAlone; may be zero
}

// passedStage is what needsBake compares the last stage with.
type passedStage struct {
	hasHeldBack    bool
	healthy        int64
	newestSurvivor uint64
}

// beginStage begins the stage of the record.
func (d *decision) beginStage() Step {
	if d.Record.Stages == nil || d.holdsBack() {
		return d.beginFilling()
	}
	d.activity, d.clock = opening, nil
	return Step{}
}

func (d *decision) beginFilling() Step {
	d.activity = filling
	if d.Record.Policy() == records.SurvivorTrial {
		d.clock = &stageClock{timeout: d.timeout(), bake: d.bakeTime(), now: d.now, advancedAt: d.now, waiting: math.MaxInt64}
	}
	return Step{}
}

func (d *decision) afterFilling() Step {
	if d.needsBake() {
		return d.startBake()
	}
	d.activity = checking
	if d.bakeTime() == 0 {
		return Step{Action: Ask, Question: records.StageIsFilled}
	}
	return Step{Action: Ask, Question: records.StageIsIdle}
}

func (d *decision) afterChecking() Step {
	if d.needsBake() { // a consumer has joined during the check
		return d.startBake()
	}
	return d.passStage()
}

// needsBake is false for a later stage that has admitted nobody new. A new run can't know whom the stage
// before has admitted, so its first stage always bakes.
func (d *decision) needsBake() bool {
	before := d.passed
	switch {
	case d.bakeTime() == 0:
		return false
	case before == nil, d.unbaked:
		return true
	case d.holdsBack():
		return false
	}
	return before.hasHeldBack || d.status.Counts.Healthy > before.healthy || newestSurvivor(d.status) > before.newestSurvivor
}

func (d *decision) startBake() Step {
	d.Record.BeginBake(records.Bake{BeganMs: d.now.UnixMilli(), From: d.bakeFrom})
	d.activity, d.unbaked = baking, false
	d.bake = bake{end: d.now.Add(d.bakeTime()), canaries: d.canaries}
	if d.clock != nil {
		d.clock.bakeBegan = d.now
	}
	return Step{Action: Store}
}

func (d *decision) continueBake() Step {
	d.noteFlapping()
	isBaked := d.clock.isBaked()
	switch {
	case d.canaries != d.bake.canaries: // a canary that comes late gets the whole bake
		return d.startBake()
	case isBaked && d.bake.isClosing:
		return d.endBake()
	case !isBaked && d.clock.hasExpired():
		return d.timeOut()
	case d.clock != nil:
		d.bake.end = d.clock.bakeEnd()
	}
	return d.pollBake()
}

// flappingGrace is how much later than a canary the other instances may report their third failed check, if all fail
// every second one.
const flappingGrace = 15 * time.Second

func (d *decision) noteFlapping() {
	switch {
	case !d.status.FlapsAlone:
		d.bake.flapsSince = time.Time{}
	case d.bake.flapsSince.IsZero():
		d.bake.flapsSince = d.now
	}
}

// endBake judges failed health checks only now, because flaky ones fail sooner or later without the change too.
func (d *decision) endBake() Step {
	switch since := d.bake.flapsSince; {
	case since.IsZero():
		return d.passStage()
	case d.now.Sub(since) < flappingGrace:
		return Step{Pause: pollInterval}
	}
	return d.fail(Flapped)
}

func (d *decision) pollBake() Step {
	left := d.bake.end.Sub(d.now)
	d.bake.isClosing = left <= 0 && d.clock.isBaked()
	if d.bake.isClosing {
		return Step{Action: Ask, Question: records.StageIsBaked}
	}
	return Step{Pause: min(pollInterval, max(left, time.Millisecond))}
}

// mayEndStages reports whether the stages only keep sick consumers from their cure.
func (d *decision) mayEndStages() bool {
	return !d.settings.BakesCures && d.holdsBack() && d.status.Stages.HoldsOnlySick
}

// endStages opens the last stage, after the check. That stage bakes in full.
func (d *decision) endStages() Step {
	if d.last.Question != records.StagesHurt {
		return Step{Action: Ask, Question: records.StagesHurt}
	}
	d.passed = nil
	d.Record.OpenLastStage(d.status.Stages, d.status.StoreRevision)
	return d.beginStage()
}

// passStage opens the next stage, or finishes the rollout.
func (d *decision) passStage() Step {
	s := d.status
	if !d.holdsBack() {
		d.Record.Finish()
		return Step{Action: Finish}
	}
	d.passed = &passedStage{hasHeldBack: s.Stages.Consumers > s.Stages.Admitted, healthy: s.Counts.Healthy, newestSurvivor: newestSurvivor(s)}
	d.Record.OpenNextStage(s.Stages, s.StoreRevision)
	return d.beginStage()
}

// newestSurvivor returns a number that rises if a process is replaced.
func newestSurvivor(s *wire.RolloutStatus) (newest uint64) {
	for _, service := range Survivors(s) {
		for _, report := range service.Reports {
			newest = max(newest, report)
		}
	}
	return newest
}
