package rollouts

import (
	"slices"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// A canary that was sick before the change, and stays sick, says nothing about it. If only that machine is broken,
// another one must become the canary. In an outage, that would give the change to one instance after another.

// outageFacts is what is known about one service in the open stage.
type outageFacts struct {
	canaryFails   bool // one has the change, and fails for another reason
	canaryTries   bool // an admitted one has no result yet
	canaryWorks   bool // one passes its health check with the change
	heldBackSick  bool // one that is held back fails its health check
	heldBackWork  bool // one that is held back passes its health check
	heldBackTries bool // one that is held back waits for the first pass of its health check
}

// outageCase says whether an outage holds the stages up. A later case outweighs an earlier one.
type outageCase int

const (
	noOutage        outageCase = iota // or the change ends it
	outageUndecided                   // nobody is admitted until further results are known
	outageRemains                     // the change is untested
)

func judgeOutage(f outageFacts) outageCase {
	switch {
	case !f.canaryFails || f.canaryWorks || f.heldBackWork:
		return noOutage
	case f.heldBackSick && !f.canaryTries:
		return outageRemains
	case f.heldBackSick, f.heldBackTries: // a restart hides an outage until the new process is sick too
		return outageUndecided
	}
	return noOutage
}

// findOutage returns the worst case of all services.
func findOutage(cohorts []*cohort) (worst outageCase) {
	for _, c := range cohorts {
		worst = max(worst, judgeOutage(outageFacts{
			canaryFails:   c.failing,
			canaryTries:   len(c.admitted) > c.healthy,
			canaryWorks:   c.working,
			heldBackSick:  slices.ContainsFunc(c.queue, func(p *process) bool { return p.Sick }),
			heldBackWork:  slices.ContainsFunc(c.queue, (*process).showsServiceWorks),
			heldBackTries: slices.ContainsFunc(c.queue, func(p *process) bool { return p.HasCheck && p.State == wire.ConsumerTrying }),
		}))
	}
	return worst
}

// isAllSick reports whether a service has nobody left but canaries that were sick before, and still are.
func (c *cohort) isAllSick() bool { return c.sick && !c.working && len(c.admitted)+len(c.queue) == 0 }

// needsSickCanary reports whether a service may have an outage that none of its canaries can notice. The next
// consumer must then join them, because it can show whether the change ends the outage.
func (c *cohort) needsSickCanary() bool {
	return len(c.admitted) > 0 && !c.failing && len(c.queue) > 0 && c.queue[0].Sick &&
		!slices.ContainsFunc(c.admitted, (*process).checksItself) && !slices.ContainsFunc(c.queue, (*process).showsServiceWorks)
}

// healingTime is more than the time between the first and the last recovery after an outage. A new process passes at
// once, and a sick one needs two checks.
const healingTime = 20 * time.Second

// hasBrokenMachines reports whether a canary has stayed sick, although its service works without the change. The
// other sick instances will then stay sick too, and trying one after another would take a minute each. While an outage
// ends, the service only looks like that, and its sick instances are about to be healthy with the old values.
func (sc *scope) hasBrokenMachines(c *cohort) bool {
	if !c.sick || !sc.collectCure(c.service, sc.rollout.Revision).oldWork {
		return false
	}
	isSteady := func(p *process) bool { return p.hasPassedSince(sc.nowMs - healingTime.Milliseconds()) }
	return slices.ContainsFunc(c.queue, isSteady) || slices.ContainsFunc(c.admitted, isSteady)
}

// hasPassedSince reports whether it has been passing its health check since a time, or longer.
func (p *process) hasPassedSince(sinceMs int64) bool {
	if !p.showsServiceWorks() {
		return false
	}
	for v, r := range p.history(anyValue) {
		if r.Running == 0 || r.Failed != 0 {
			return false
		}
		if v.WallMs <= sinceMs {
			return true
		}
	}
	return p.hasLostReports() && p.startMs <= sinceMs
}

func (p *process) checksItself() bool { return p.HasCheck && !p.OnlyForks }

func (p *process) showsServiceWorks() bool {
	return p.State == wire.ConsumerHealthy && p.checksItself()
}
