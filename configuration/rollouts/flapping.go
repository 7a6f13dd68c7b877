package rollouts

import (
	"bytes"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// An instance flaps if three of its health checks have failed, and no three in a row. A flaky check does that too, so
// only a comparison with the instances that lack a change can blame it. That changes no verdict. Pipelines act on it
// at the end of a bake, when those instances have had the most time to fail too.

// findFlapping returns the rows for wire.Flapping, and whether the change is to blame. Then they are only the canaries
// that show that.
func (sc *scope) findFlapping(rows []*row) (flapping []*row, isBlamed bool) {
	if sc.rollout == nil {
		return nil, false
	}
	if blamed := sc.findLoneFlapping(rows); len(blamed) > 0 {
		return blamed, true
	}
	for _, r := range rows {
		if r.isFlapping() && sc.concerns(r.prefixes) && r.process.hasTried(sc.writeOf(sc.unfinished())) {
			flapping = append(flapping, r)
		}
	}
	return flapping, false
}

func (r *row) isFlapping() bool {
	return r.state == wire.ConsumerHealthy && flaps(&r.process.ConsumerReport)
}

func flaps(r *wire.ConsumerReport) bool {
	return r.State == wire.ConsumerHealthy && r.CheckFailure != ""
}

// findLoneFlapping returns the canaries that have begun to flap with the change, in services that work without it.
func (sc *scope) findLoneFlapping(rows []*row) (lone []*row) {
	if !sc.rollout.holdsBack() {
		return nil
	}
	isSteady, haveAddedUp := map[*service]bool{}, map[*service]bool{}
	for _, r := range rows {
		if !sc.concerns(r.prefixes) {
			continue
		}
		if _, known := haveAddedUp[r.service]; !known {
			haveAddedUp[r.service] = sc.haveFailuresAddedUp(r.service)
		}
		followsStops := haveAddedUp[r.service] && sc.wasOnTrial(r.process, r.prefixes)
		hasFlapped := followsStops || sc.hasFlappedWithChange(r.instance)
		if !hasFlapped || sc.failedChecksBefore(r.instance) {
			continue
		}
		if _, known := isSteady[r.service]; !known {
			isSteady[r.service] = sc.isSteadyWithoutChange(r.service)
		}
		if isSteady[r.service] {
			lone = append(lone, r)
		}
	}
	return lone
}

// failuresToFlap is how many failed checks a client reports as a CheckFailure.
const failuresToFlap = 3

// haveFailuresAddedUp reports whether the processes of a service that have stopped with the change have together failed
// three checks for each canary, and those without it fewer than three. The place of a canary moves between instances,
// so the sums are those of the service.
func (sc *scope) haveFailuresAddedUp(s *service) bool {
	change := sc.rollout.Revision
	var with, without, canaries int64
	for _, i := range s.instances {
		for _, p := range i.processes {
			switch {
			case !p.ranSince(change):
			case !p.version().has(change):
				without += p.failedChecks()
			case !p.hasTried(change):
			case p.end == running:
				canaries++
			default:
				with += p.failedChecks()
			}
		}
	}
	return with >= failuresToFlap*max(canaries, 1) && without < failuresToFlap
}

// failedChecks returns wire.ConsumerReport.FailedChecks, within the bounds that clients keep.
func (p *process) failedChecks() int64 { return min(max(p.FailedChecks, 0), failuresToFlap-1) }

// hasFlappedWithChange also reads earlier reports, because a restart or any further write begins the count again.
func (sc *scope) hasFlappedWithChange(i *instance) bool {
	change := sc.rollout.Revision
	mayFlap := func(v *fsm.Value) bool { // far cheaper than decoding each report
		return v.Revision > change && bytes.Contains(v.Data, []byte(`"checkFailure"`))
	}
	for _, p := range i.processes {
		if !p.version().has(change) || !p.hasTried(change) {
			continue
		}
		for _, r := range p.history(mayFlap) {
			isTried := r.Tried == nil || newVersion(r.Tried.Revision, r.Tried.Held).has(change)
			if flaps(r) && isTried && newVersion(r.Revision, r.Held).has(change) {
				return true
			}
		}
	}
	return false
}

// failedChecksBefore reports whether an instance was flapping or sick when it got the change. Otherwise one flaky
// machine would undo each change. Results with values that were undone don't count.
func (sc *scope) failedChecksBefore(i *instance) bool {
	change := sc.rollout.Revision
	for _, p := range slices.Backward(i.processes) {
		for _, r := range p.history(anyValue) {
			keys := newVersion(r.Revision, r.Held)
			if r.State != wire.ConsumerTrying && !keys.has(change) && !sc.past.wasUndone(p.layers, keys, change) {
				return r.Sick || flaps(r)
			}
		}
	}
	return false
}

// isSteadyWithoutChange reports whether a service has held-back instances that pass their checks, and none that has
// been flapping or sick during the rollout.
func (sc *scope) isSteadyWithoutChange(s *service) (passes bool) {
	change := sc.rollout.Revision
	for _, i := range s.instances {
		if p := i.newest(); p.version().has(change) || !p.ranSince(change) {
			continue
		}
		if slices.ContainsFunc(i.processes, sc.failedChecksWithoutChange) {
			return false
		}
		passes = passes || i.newest().isPassing()
	}
	return passes
}

func (sc *scope) failedChecksWithoutChange(p *process) bool {
	change := sc.rollout.Revision
	if !p.ranSince(change) {
		return false
	}
	for v, r := range p.history(anyValue) {
		keys := newVersion(r.Revision, r.Held)
		if (r.Sick || flaps(r)) && !keys.has(change) && !sc.past.wasUndone(p.layers, keys, change) {
			return true
		}
		if v.Revision < change {
			break
		}
	}
	return false
}
