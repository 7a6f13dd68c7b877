package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// whyUntested has wire.Untested.Why for each case. A stuck rollout keeps its case, so each clause must stay true.
var whyUntested = map[string]string{
	wire.UntestedOutage:  "a service failed its health check both before and after the change",
	wire.UntestedEarlier: "the consumers that could try the change failed for other reasons",
	wire.UntestedRelapse: "a service recovered with the change, and then one of its consumers failed again",
}

// UntestedCase returns the wire.Untested.Case for a pipeline that stops without an undo. s is its last status.
func UntestedCase(s *wire.RolloutStatus) string {
	if s.Untested != nil {
		return s.Untested.Case
	}
	return caseOfFailures(s.SickServices)
}

func caseOfFailures(sick []wire.SickService) string {
	if len(sick) > 0 {
		return wire.UntestedOutage
	}
	return wire.UntestedEarlier
}

// addUntested adds why the unfinished rollout neither continues nor is undone. status must have its SickServices.
func (sc *scope) addUntested(status *wire.RolloutStatus, all []judged) {
	r := sc.rollout
	if r == nil {
		return
	}
	isStuck := r.Phase == wire.PhaseStuck
	status.Cures = isStuck && sc.hasCure(all)
	if CountBlamed(status.Counts) > 0 {
		return
	}
	now := sc.findUntested(status, all)
	switch {
	case now != "":
		status.Untested = &wire.Untested{Case: now, Why: whyUntested[now]}
		if isStuck && status.Rollout.Unattended { // the leader is about to note that in the record
			status.Rollout.Unattended, status.Rollout.Obstacle = false, "its change is untested"
		}
	case isStuck && whyUntested[r.Untested] != "":
		status.Untested = &wire.Untested{Case: r.Untested, Why: whyUntested[r.Untested], Over: len(status.SickServices) == 0}
	}
}

// findUntested returns the wire.Untested.Case that the reports show now, or "".
func (sc *scope) findUntested(status *wire.RolloutStatus, all []judged) string {
	if !slices.ContainsFunc(all, func(j judged) bool { return len(j.failures) > 0 }) { // most polls end here
		return ""
	}
	p := sc.progress(all)
	switch {
	case p.Failure != "":
		return ""
	case sc.hasRelapse(all):
		return wire.UntestedRelapse
	case p.Untested:
		return caseOfFailures(status.SickServices)
	case sc.rollout.holdsBack() || IsUnderWay(sc.rollout.Phase): // the pipeline decides how many must be healthy in the end
		return ""
	case status.Rollout.Unattended: // so does the leader, or a retry that comes before it
		return ""
	case status.Counts.Healthy == 0 && sc.isBlocked(all):
		return caseOfFailures(status.SickServices)
	}
	return ""
}
