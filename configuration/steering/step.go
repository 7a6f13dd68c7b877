package steering

import (
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
)

// Step is what the leader must do now.
type Step struct {
	Action   Action
	Pause    time.Duration    // between the action and the next status
	Question records.Question // only for Ask
	Verdict  records.Verdict  // only for Fail
}

// Action names a step.
type Action int

// The actions. The last two end the run.
const (
	Wait   Action = iota // do nothing
	Store                // store the record, which opens a stage, admits consumers or begins a bake
	Ask                  // wait until the job has confirmed the stage
	Finish               // store the record of a success
	Fail                 // store the verdict, or act on it if the job is gone
)

// Failure says why a rollout can't continue. The status has the details. Records store these names.
type Failure string

// The failures.
const (
	NoFailure   Failure = ""
	Interrupted Failure = "interrupted"  // the job was stopped, has lost its lock, or its check has failed
	Refused     Failure = "refused"      // a consumer has reported a failure
	Died        Failure = "died"         // one has ended without that
	StageFailed Failure = "stage-failed" // see wire.StageProgress.Failure
	Deserted    Failure = "deserted"     // the same, and consumers of the stage have ended
	Untested    Failure = "untested"     // those who could try the change fail for other reasons
	Relapsed    Failure = "relapsed"     // the change has cured a service, and one of its consumers is sick again
	Flapped     Failure = "flapped"      // a canary has failed some health checks, and those that are held back have not
	Stalled     Failure = "stalled"      // the timeout has passed
	Blocked     Failure = "blocked"      // the same, and only consumers that fail for other reasons are in the way
	ShortLived  Failure = "short-lived"  // the same, because a service has not been healthy for the time of the bake
)

// IsUntested reports whether the failure says nothing against the change.
func (f Failure) IsUntested() bool { return f == Untested || f == Relapsed || f == Blocked }
