// Package steering decides what the leader does next for a rollout. It does no I/O and reads no clock.
//
// Its caller calls Start, and then repeats until a step ends the run:
//
//  1. Read the status of the prefix, and call Next.
//  2. Perform the step, and wait for its Pause.
//
// Each stage is filled, baked and checked. A rollout without stages has only the last one, which admits everybody.
// Package rollouts judges the consumers. This package adds what depends on time, and on the run's own past.
package steering

import (
	"maps"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// activity is what the run waits for.
type activity int

// The activities, in their usual order.
const (
	filling  activity = iota // all consumers of the open stage must work with the change
	checking                 // they must still do so after the check, in a stage that needs no bake
	baking                   // they must keep doing so
	opening                  // the store must show the last stage
)

// State is all that a run remembers between two steps. Next never changes the one that it gets.
type State struct {
	Record records.Record // as the step must store it

	settings records.Settings
	activity activity
	last     Step
	lastAt   time.Time // when that was decided
	wait     wait
	bake     bake
	clock    *stageClock // of the open stage; nil except in a records.SurvivorTrial

	canaries int          // counts the admissions of consumers for whom no other one can speak
	bakeFrom uint64       // the highest wire.Trials.BakeFrom
	passed   *passedStage // the last one of this run; may be nil
	unbaked  bool         // consumers were admitted since the last bake began

	exposed map[string]bool // see noteExposed
}

// Start returns the first state of a run. The record may be that of an earlier leader, whose bake doesn't count: the
// store may have been down for most of it, so that no consumer could report a failure.
func Start(settings records.Settings, record records.Record, now time.Time) State {
	d := decision{State: State{settings: settings, Record: record}, now: now}
	d.Record.Confirm() // the job is asked again
	d.Record.DropBake()
	d.beginStage()
	return d.State
}

// Next returns the step that follows from a state and a status, and the state after it.
func Next(s State, status *wire.RolloutStatus, now time.Time) (State, Step) {
	d := decision{State: s.copyAt(now), status: status, now: now}
	if d.wasHeldUp() {
		d.repeatBake()
	}
	step := d.decide()
	d.last, d.lastAt = step, now
	return d.State, step
}

// NeedsAllConsumers reports whether the next status should list as many consumers as it can, and not only the worst.
func (s *State) NeedsAllConsumers() bool { return s.settings.Resumes }

// holdsBack reports whether the open stage is not the last one.
func (s *State) holdsBack() bool { return s.Record.HasStagesLeft() }

func (s *State) bakeTime() time.Duration { return time.Duration(s.settings.BakeMs) * time.Millisecond }

func (s *State) timeout() time.Duration {
	return time.Duration(s.settings.TimeoutMs) * time.Millisecond
}

// copyAt copies all that a decision changes in place.
func (s State) copyAt(now time.Time) State {
	if s.Record.Stages != nil {
		s.Record.Stages = new(*s.Record.Stages)
	}
	s.exposed = maps.Clone(s.exposed)
	s.clock = s.clock.at(now)
	return s
}

// decision is one call of Start or Next. It changes its own copy of the state.
type decision struct {
	State
	status *wire.RolloutStatus
	now    time.Time
}

// maxGap is twice the longest pause of a leader between two statuses.
const maxGap = 10 * time.Second

// wasHeldUp reports whether the leader has missed a part of the bake, for example because its process was frozen. It
// has then stored no reports either. After a question, it has only waited for the job.
func (d *decision) wasHeldUp() bool {
	return d.activity == baking && d.last.Action != Ask && d.now.Sub(d.lastAt) > maxGap
}

func (d *decision) decide() Step {
	found, failure := d.assess()
	if failure != NoFailure {
		return d.fail(failure)
	}
	switch max(found, d.assessSurvivors()) {
	case mustAdmit:
		d.noteExposed()
		return d.keepWaiting(Store)
	case pending:
		return d.keepWaiting(Wait)
	}
	d.wait = wait{}
	return d.advance()
}

// advance is for a status in which the activity has reached its goal.
func (d *decision) advance() Step {
	switch {
	case d.mayEndStages():
		return d.endStages()
	case d.activity == filling:
		return d.afterFilling()
	case d.activity == checking:
		return d.afterChecking()
	case d.activity == baking:
		return d.continueBake()
	}
	return d.beginFilling()
}
