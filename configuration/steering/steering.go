// Package steering decides what a pipeline does next. It does no I/O and reads no clock.
//
// Its caller writes the change, calls Start, and then repeats until a step ends the rollout:
//
//  1. Perform the step, and wait for its Pause.
//  2. Read the status of the prefix.
//  3. Call Next.
//
// Each stage is filled, checked and baked. A rollout without stages has only the last one, which admits everybody.
// Package rollouts judges the consumers. This package adds what depends on time, and on the pipeline's own past.
package steering

import (
	"maps"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Settings don't change during a run.
type Settings struct {
	Bake         time.Duration
	Timeout      time.Duration // without progress
	MinConsumers int64
	HasCheck     bool // there is a command for the action Check

	Resumes bool // the run has written no keys, so it has nothing to write back, but may abort

	Unattended   bool   // nobody watches the run, so it does what on-call would
	InheritsUndo bool   // it resumes in place of the leader, so it aborts where the first run would have undone
	Node         string // that continues a stuck rollout; empty for a pipeline
}

// Activity is what the pipeline waits for.
type Activity int

// The activities, in their usual order.
const (
	Filling  Activity = iota // all consumers of the open stage must work with the change
	Checking                 // they must still do so after the check, in a stage that needs no bake
	Baking                   // they must keep doing so
	Opening                  // the store must show the last stage
	Undoing                  // the consumers must go back to the old values
)

// State is all that a pipeline remembers between two steps. Next never changes the one that it gets.
type State struct {
	Settings
	Record   records.Record // as the step must store it
	Activity Activity

	last  Action // of the previous step
	wait  wait
	bake  bake
	clock *stageClock // of the open stage; nil except in a records.SurvivorTrial

	canaries int          // counts the admissions of consumers for whom no other one can speak
	bakeFrom uint64       // the highest wire.Trials.BakeFrom
	passed   *passedStage // the last one of this run; may be nil
	unbaked  bool         // consumers were admitted since the last bake began

	exposed  map[string]bool // see noteExposed
	isRevert bool            // see AfterRevert
}

// Facts are what has happened since the last step.
type Facts struct {
	Now    time.Time
	Status *wire.RolloutStatus // read after the step; nil if that has failed

	Interrupted bool // the step has failed, for example its check, or the run must stop
}

// Start returns the first state and step of a run that has stored a record.
func Start(settings Settings, record records.Record, now time.Time) (State, Step) {
	d := decision{State: State{Settings: settings, Record: record}, Facts: Facts{Now: now}}
	return d.conclude(d.beginStage())
}

// AfterRevert returns the state of a run whose only change was the abort of another rollout. The old values are then
// what it wants, so single sick machines don't fail it.
func AfterRevert(settings Settings) State {
	return State{Settings: settings, Activity: Undoing, isRevert: true}
}

// Next returns the step that follows from a state and the facts, and the state after it.
func Next(s State, f Facts) (State, Step) {
	d := decision{State: s.copyAt(f.Now), Facts: f}
	return d.conclude(d.decide())
}

// NeedsAllConsumers reports whether the next status should list as many consumers as it can, and not only the worst.
func (s *State) NeedsAllConsumers() bool {
	if s.Activity != Undoing && s.comparesHeldBack() {
		return true
	}
	switch s.Activity {
	case Filling:
		return s.Resumes && s.HoldsBack()
	case Opening:
		return s.Resumes
	}
	return s.Activity == Undoing
}

// HoldsBack reports whether the open stage is not the last one.
func (s *State) HoldsBack() bool { return s.Record.HasStagesLeft() }

// BakeEnd returns when the current bake ends, if nothing happens.
func (s *State) BakeEnd() time.Time { return s.bake.end }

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
	Facts
	notes []Note
}

func (d *decision) decide() Step {
	if d.Interrupted {
		return d.fail(Interrupted)
	}
	d.completeLastStep()
	if d.Status == nil {
		return d.keepWaiting(Wait)
	}
	found, failure := d.assess()
	if failure != NoFailure {
		return d.fail(failure)
	}
	switch max(found, d.assessSurvivors()) {
	case mustAdmit:
		d.noteExposed()
		return d.keepWaiting(Admit)
	case pending:
		return d.keepWaiting(Wait)
	}
	d.wait = wait{}
	return d.advance()
}

// completeLastStep starts the times that count from the end of a step, because a step can take long.
func (d *decision) completeLastStep() {
	switch d.last {
	case Bake:
		d.beginBake()
	case Check:
		d.bake.nextCheck = d.Now.Add(checkInterval)
	}
}

// advance is for a status in which the activity has reached its goal.
func (d *decision) advance() Step {
	if d.Activity != Undoing && d.mayEndStages() {
		return d.endStages()
	}
	switch d.Activity {
	case Filling:
		return d.afterFilling()
	case Checking:
		return d.afterChecking()
	case Baking:
		return d.continueBake()
	case Opening:
		return d.beginFilling()
	}
	return d.afterUndoing()
}

func (d *decision) note(kind NoteKind) { d.notes = append(d.notes, Note{Kind: kind}) }

func (d *decision) conclude(step Step) (State, Step) {
	d.last, step.Notes = step.Action, d.notes
	return d.State, step
}
