package steering

import (
	"slices"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// finding says how far a status is from the goal of the activity. A later finding outweighs an earlier one.
type finding int

const (
	reached   finding = iota
	pending           // only the consumers can change that
	mustAdmit         // the store lacks the open stage, or some of its consumers
)

func reachedIf(condition bool) finding {
	if condition {
		return reached
	}
	return pending
}

// assess compares the status with the goal of the activity.
func (d *decision) assess() (finding, Failure) {
	s := d.status
	if failure := d.findFailure(); failure != NoFailure {
		return pending, failure
	}
	switch {
	case d.activity != opening && !d.holdsBack():
		return d.assessLastStage()
	case s.Rollout.Stage == nil || s.Rollout.Stage.Number != d.Record.Stages.Number:
		return mustAdmit, NoFailure
	case d.activity == opening:
		return reached, NoFailure
	}
	return d.assessStage()
}

// assessStage is for a stage with a size. It puts the consumers that the stage lacks into the record.
func (d *decision) assessStage() (finding, Failure) {
	n, st := d.status.Stages, d.Record.Stages
	if n.Untested {
		return pending, Untested
	}
	if !d.Record.AdmitMore(n, d.status.StoreRevision) {
		d.noteRepeat()
		return reachedIf(Unfilled(d.status) == 0 && n.Healthy+CountStarting(d.status) >= n.Admitted), NoFailure
	}
	isCanary := n.Admitted == 0 || Unfilled(d.status) > 0 || st.Sizes[max(st.Number, 1)-1] == wire.StageEach
	if isCanary && Survivors(d.status) == nil { // otherwise the stage's clock times each service by itself
		d.repeatBake()
	}
	if n.More > 0 || d.Record.StoredPhase != wire.PhaseBaking {
		d.unbaked = true
	}
	return mustAdmit, NoFailure
}

func (d *decision) assessLastStage() (finding, Failure) {
	d.noteRepeat()
	n := d.status.Counts
	for _, service := range Survivors(d.status) {
		if service.Ended { // it has worked with the change
			n.Healthy++
		}
	}
	switch {
	case Unfilled(d.status) > 0, n.Trying+n.Waiting > n.Untouched+CountStarting(d.status):
		return pending, NoFailure
	case n.Healthy >= d.settings.MinConsumers:
		return reached, NoFailure
	case n.Refused > 0 && d.status.Blocked:
		return pending, Untested
	}
	return pending, NoFailure
}

// noteRepeat makes the bake begin again if a consumer has ended, or got a successor.
func (d *decision) noteRepeat() {
	from := trialsOf(d.status).BakeFrom
	if from <= d.bakeFrom {
		return
	}
	d.bakeFrom = from
	d.repeatBake()
	d.unbaked = true
}

// repeatBake makes the open stage bake from the start.
func (d *decision) repeatBake() {
	d.canaries++
	d.Record.DropBake()
}

// findFailure returns why the rollout can't continue.
func (d *decision) findFailure() Failure {
	s := d.status
	isBlamed := rollouts.CountBlamed(s.Counts) > 0
	switch {
	case isBlamed && HasReportedFailure(s):
		return Refused
	case isBlamed:
		return Died
	case s.Untested != nil && s.Untested.Case == wire.UntestedRelapse:
		return Relapsed
	case s.Untested != nil:
		return Untested
	case s.Stages == nil || s.Stages.Failure == "":
		return NoFailure
	case s.Stages.Vacant > 0:
		return Deserted
	}
	return StageFailed
}

// HasReportedFailure reports whether a consumer says that it fails, and the rollout is to blame.
func HasReportedFailure(s *wire.RolloutStatus) bool {
	return slices.ContainsFunc(s.Consumers, func(c wire.Consumer) bool {
		hasSaidWhy := c.State == wire.ConsumerLost && (c.Reason != "" || c.HiddenIn != "")
		return !c.Unrelated && (c.State == wire.ConsumerRefused || hasSaidWhy)
	})
}

// Unfilled returns how many places wait for a successor.
func Unfilled(s *wire.RolloutStatus) int { return int(trialsOf(s).Unfilled) }

// Survivors returns nil unless the node has allowed orderly stops.
func Survivors(s *wire.RolloutStatus) []wire.Survivors { return trialsOf(s).Survivors }

// CountStarting returns the sum of wire.Survivors.Starting.
func CountStarting(s *wire.RolloutStatus) (n int64) {
	for _, service := range Survivors(s) {
		n += service.Starting
	}
	return n
}

func trialsOf(s *wire.RolloutStatus) wire.Trials {
	if s.Stages == nil || s.Stages.Trials == nil {
		return wire.Trials{}
	}
	return *s.Stages.Trials
}
