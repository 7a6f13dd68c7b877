package records

import (
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Finish ends a rollout that has succeeded.
func (r *Record) Finish() { r.end(wire.PhaseDone) }

// Undo is the pipeline's own end of a rollout that has failed. Store it together with the old values.
func (r *Record) Undo(failure string) {
	r.end(wire.PhaseRolledBack)
	r.Failure = failure
	r.dropSuccessors() // no space was set aside for them
}

// Ender is somebody other than the pipeline who ends its rollout.
type Ender struct {
	Name string // for people

	// Author and Person have run the pipeline. The record must keep them, because the ender becomes the author of
	// its value.
	Author string
	Person wire.Person
}

// Accept keeps the change. A running pipeline yields to it.
func (r *Record) Accept(by Ender) {
	r.end(wire.PhaseDone)
	r.sign(by)
}

// NoAbortReason is the Failure of a rollout that somebody has aborted without giving a reason. It is stored, so keep
// its words.
const NoAbortReason = "it was aborted"

// Abort takes the change back. A running pipeline yields to it. Store it together with the old values.
func (r *Record) Abort(by Ender, reason string) {
	r.end(wire.PhaseRolledBack)
	r.Failure = reason
	r.sign(by)
}

func (r *Record) sign(by Ender) { r.EndedBy, r.Author, r.Person = by.Name, by.Author, by.Person }

func (r *Record) end(phase string) {
	r.StoredPhase, r.Left, r.Question = phase, "", ""
	r.Steered, r.Unattended, r.Bake, r.Verdict = nil, nil, nil, nil
}

// Padded returns a copy that is as large as the record gets with a failure of some length. It is for dry runs.
func (r *Record) Padded(failure int) Record {
	padded := *r
	padded.Failure = strings.Repeat("x", failure)
	return padded
}
