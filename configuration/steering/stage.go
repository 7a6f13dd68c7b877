package steering

import (
	"math"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const checkInterval = 5 * time.Second

// bake is one attempt to bake a stage.
type bake struct {
	end       time.Time
	nextCheck time.Time
	canaries  int  // as in State, when it began
	isClosing bool // the next status is read after its end, and after its last check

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
	if d.Record.Stages == nil {
		return d.beginFilling()
	}
	d.note(StageBegun)
	if d.HoldsBack() {
		return d.beginFilling()
	}
	d.Activity, d.clock = Opening, nil
	return Step{Action: Watch}
}

func (d *decision) beginFilling() Step {
	d.Activity = Filling
	if d.Record.Policy() == records.SurvivorTrial {
		d.clock = &stageClock{
			timeout: d.Timeout, bake: d.Bake, sparesEnded: d.Record.SparesEnded,
			now: d.Now, advancedAt: d.Now, waiting: math.MaxInt64,
		}
	}
	return Step{Action: Watch}
}

func (d *decision) afterFilling() Step {
	switch {
	case d.Bake == 0 && !d.HasCheck:
		d.note(Healthy)
		return d.passStage()
	case d.Bake == 0:
		d.note(Healthy)
		return d.startBake()
	case d.needsBake():
		return d.startBake()
	}
	d.Activity = Checking
	if d.HasCheck {
		return Step{Action: Check}
	}
	return Step{Action: Watch}
}

func (d *decision) afterChecking() Step {
	if d.needsBake() { // a consumer has joined during the check
		return d.startBake()
	}
	d.note(BakeSkipped)
	return d.passStage()
}

// needsBake is false for a later stage that has admitted nobody new. A resumed pipeline can't know how long
// its first stage has baked, so that one always bakes.
func (d *decision) needsBake() bool {
	before := d.passed
	switch {
	case before == nil, d.unbaked:
		return true
	case d.HoldsBack():
		return false
	}
	return before.hasHeldBack || d.Status.Counts.Healthy > before.healthy || newestSurvivor(d.Status) > before.newestSurvivor
}

func (d *decision) startBake() Step {
	d.Activity = Baking
	if d.Bake == 0 { // there is only the check
		d.beginBake()
		return d.pollBake()
	}
	d.Record.BeginBake()
	return Step{Action: Bake}
}

func (d *decision) beginBake() {
	d.bake = bake{end: d.Now.Add(d.Bake), canaries: d.canaries}
	d.unbaked = false
	if d.clock != nil {
		d.clock.bakeBegan = d.Now
	}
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
	case !d.Status.FlapsAlone:
		d.bake.flapsSince = time.Time{}
	case d.bake.flapsSince.IsZero():
		d.bake.flapsSince = d.Now
	}
}

// endBake judges failed health checks only now, because flaky ones fail sooner or later without the change too.
func (d *decision) endBake() Step {
	switch since := d.bake.flapsSince; {
	case since.IsZero():
		return d.passStage()
	case d.Now.Sub(since) < flappingGrace:
		return Step{Action: Watch, Pause: pollInterval}
	}
	return d.fail(Flapped)
}

func (d *decision) pollBake() Step {
	left := max(0, d.bake.end.Sub(d.Now))
	d.bake.isClosing = left == 0
	// A node stops at its first check. Until the bake is over, it can still undo the change.
	isRepeatDue := d.Node == "" && !d.Now.Before(d.bake.nextCheck)
	isCheckDue := d.bake.isClosing || isRepeatDue
	if d.HasCheck && isCheckDue {
		return Step{Action: Check}
	}
	return Step{Action: Watch, Pause: min(pollInterval, left)}
}

// passStage opens the next stage, or finishes the rollout.
func (d *decision) passStage() Step {
	s := d.Status
	if !d.HoldsBack() {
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
