package steering

import "time"

// Step is what the pipeline must do now.
type Step struct {
	Action  Action
	Pause   time.Duration // between the action and the next status
	Notes   []Note        // what people should know
	Failure Failure       // why the rollout ends without success
	Stop    Stop          // only for ShortLived
}

// Action names a step.
type Action int

// The actions. Those from Undo on end the rollout. Only Undo and Abort are followed by further steps.
const (
	Watch Action = iota // do nothing; the consumers are where they should be
	Wait                // do nothing; they are not there yet
	Admit               // store the record, which opens a stage or admits consumers. A refusal interrupts the run
	Bake                // store the record, whose phase is only shown. A failure does no harm
	Check               // run the check. A failure interrupts the run

	Undo    // store the record together with the old values
	Abort   // let a node write the old values back
	Finish  // store the record of a success
	Hold    // leave the rollout stuck, because an undo may not help
	Leave   // leave the rollout stuck, because the run has nothing to write back
	Yield   // somebody else has aborted, accepted or overwritten the rollout
	EndUndo // the consumers work with the old values, unless the step has a failure
)

// Awaits reports whether the pipeline waits for consumers, or for the cluster.
func (s Step) Awaits() bool { return s.Action == Wait || s.Action == Admit }

// Stores reports whether the step stores the record, and the rollout continues.
func (s Step) Stores() bool { return s.Action == Admit || s.Action == Bake }

// IsEnd reports whether the step ends the rollout, or its undo.
func (s Step) IsEnd() bool { return s.Action >= Undo }

// Failure says why a rollout can't continue. The status has the details.
type Failure int

// The failures.
const (
	NoFailure   Failure = iota
	Interrupted         // see Facts
	Ended               // somebody else has aborted or accepted the rollout
	Overwritten         // later writes have replaced all keys of the change
	LockLost            // the store no longer takes the pipeline for alive
	Refused             // a consumer has reported a failure
	Died                // one has ended without that
	StageFailed         // see wire.StageProgress.Failure
	Deserted            // the same, and consumers of the stage have ended
	Untested            // those who could try the change fail for other reasons
	Relapsed            // the change has cured a service, and one of its consumers is sick again
	Flapped             // a canary has failed some health checks, and those that are held back have not
	Stalled             // the timeout has passed
	Blocked             // the same, and only consumers that fail for other reasons are in the way
	ShortLived          // the same, because a service has not been healthy for the time of a bake
)

// IsUntested reports whether the failure says nothing against the change.
func (f Failure) IsUntested() bool { return f == Untested || f == Relapsed || f == Blocked }

// Note is an event that changes no decision.
type Note struct {
	Kind NoteKind
	Stop Stop // only for Stopped
}

// NoteKind names an event.
type NoteKind int

// The events.
const (
	StageBegun     NoteKind = iota // the record has its number
	NoCanary                       // the stage leaves a service out. Each further status repeats this
	NobodyHeldBack                 // the first stage admits all consumers
	Healthy                        // the consumers of the stage work, and the settings have no bake
	BakeSkipped                    // the stage has added no consumer
	TrialRepeated                  // the first consumer has ended without reporting a failure
	Stopped                        // the stage waits for another process of a service
	StagesSkipped                  // the stages have held back only sick consumers, which the change cures
)

// Stop is about a service whose processes stop before the bake is over.
type Stop struct {
	Name string // of the first consumer that has stopped
}
