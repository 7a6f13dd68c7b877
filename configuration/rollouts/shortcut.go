package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// holdsOnlySick returns wire.StageProgress.HoldsOnlySick. p must be complete otherwise.
func (sc *scope) holdsOnlySick(p *wire.StageProgress, cohorts []*cohort) bool {
	isFull := p.More == 0 && p.Vacant == 0 && p.Failure == "" && !p.Untested
	if !isFull || p.Healthy != p.Admitted || p.Consumers == p.Admitted {
		return false
	}
	return !slices.ContainsFunc(cohorts, func(c *cohort) bool { return c.failing || !sc.awaitsCure(c) })
}

// awaitsCure reports whether all consumers that a service holds back need the change. That includes a service that
// holds nobody back. An outage that ends looks like a cure at first, but its other instances recover within
// healingTime.
func (sc *scope) awaitsCure(c *cohort) bool {
	if len(c.queue) == 0 {
		return true
	}
	sinceMs := sc.nowMs - healingTime.Milliseconds()
	mayWork := func(p *process) bool { return !p.hasBeenSickSince(sinceMs) }
	isSteady := func(p *process) bool { return p.showsServiceWorks() && p.advancedAtMs() <= sinceMs }
	return !slices.ContainsFunc(c.queue, mayWork) && slices.ContainsFunc(c.admitted, isSteady) &&
		sc.collectCure(c.service, sc.rollout.Revision).isCure(nil)
}

// hasBeenSickSince reports whether it has been sick since a time, or longer.
func (p *process) hasBeenSickSince(sinceMs int64) bool {
	for v, r := range p.history(anyValue) {
		if !r.Sick {
			return false
		}
		if v.WallMs <= sinceMs {
			return true
		}
	}
	return false
}
