package steering

import (
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Stored returns the settings that a node needs to continue the run.
func (s Settings) Stored() records.Settings {
	return records.Settings{
		BakeMs: s.Bake.Milliseconds(), TimeoutMs: max(1, s.Timeout.Milliseconds()), MinConsumers: s.MinConsumers,
		HasCheck: s.HasCheck,
	}
}

// ForNode is the reverse of Stored.
func ForNode(node string, s *records.Settings) Settings {
	return Settings{
		Bake: time.Duration(s.BakeMs) * time.Millisecond, Timeout: time.Duration(s.TimeoutMs) * time.Millisecond,
		MinConsumers: s.MinConsumers, HasCheck: s.HasCheck, Unattended: true, Node: node,
	}
}

// mayEndStages reports whether the stages only keep sick consumers from their cure.
func (d *decision) mayEndStages() bool {
	return d.Unattended && d.HoldsBack() && d.Status.Stages.HoldsOnlySick
}

// endStages opens the last stage, after the check. No service counts as passed, so that stage bakes in full.
func (d *decision) endStages() Step {
	if d.HasCheck && d.last != Check {
		return Step{Action: Check}
	}
	d.note(StagesSkipped)
	d.passed = nil
	d.Record.OpenLastStage(d.Status.Stages, d.Status.StoreRevision)
	return d.beginStage()
}

// comparesHeldBack reports whether the run aborts for what the consumers that are held back show.
func (s *State) comparesHeldBack() bool {
	return s.Unattended && s.Resumes && !s.InheritsUndo && s.HoldsBack()
}

// passesWithoutChange reports whether a consumer of a service is held back, and passes its health check.
func (d *decision) passesWithoutChange(service string) bool {
	return slices.ContainsFunc(d.Status.Consumers, func(c wire.Consumer) bool {
		passes := c.HasCheck && !c.OnlyForks && c.Running == c.Revision
		return serviceOf(c) == service && d.worksWithoutChange(c) && passes
	})
}

var reasons = map[Failure]string{
	Interrupted: "its pipeline was stopped, or its check has failed",
	LockLost:    "its pipeline has lost the lock",
	Refused:     "a consumer has failed with the change",
	Died:        "a consumer has failed with the change",
	Flapped:     "a consumer has failed some health checks with the change",
	StageFailed: "a stage can't succeed",
	Deserted:    "the consumers that had the change have stopped",
	ShortLived:  "no process of a service has stayed up for the bake",
}

// Reason returns a fixed sentence for the history of the keys. It quotes no consumer, because all who read the keys
// see it.
func (f Failure) Reason() string {
	if reason, ok := reasons[f]; ok {
		return reason
	}
	return "the consumers have made no progress within the timeout"
}
