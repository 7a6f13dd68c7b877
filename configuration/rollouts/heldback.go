package rollouts

import "github.com/fencekv/fencekv/httpapi/wire"

// This file says how the consumers without a change are doing. It changes no verdict.

// findHeldBack returns wire.RolloutStatus.HeldBack.
func (sc *scope) findHeldBack(all []judged, isStuck bool) *wire.HeldBack {
	var found wire.HeldBack
	var holdsBack bool
	for _, j := range all {
		works := j.newest().State == wire.ConsumerHealthy && !j.down && !j.unrelated
		if j.state == wire.ConsumerWaiting && works {
			found.Working++
			holdsBack = holdsBack || sc.isHeldBack(j.newest()) // a client library doesn't report that it waits for a canary
		}
	}
	if !holdsBack {
		return nil
	}
	if isStuck && sc.rollout.holdsBack() {
		for _, c := range sc.compareChecks(all) {
			if c.sickWith > 0 && !c.passesWith && c.passesWithout {
				found.SickCanaries += c.sickWith
				found.Lasting = found.Lasting || c.isSteadyWithout
			}
		}
	}
	return &found
}

// isHeldBack reports whether the stages of this prefix, or of another one, keep a change from a process.
func (sc *scope) isHeldBack(p *process) bool {
	return len(p.Held) > 0 || sc.rollout.excludes(p) // it may not have reported since the change
}

// checkResults has the results of one service's health checks, with and without the change of a rollout.
type checkResults struct {
	sickWith        int64
	passesWith      bool
	passesWithout   bool
	isSteadyWithout bool // one has been passing for healingTime
}

func (sc *scope) compareChecks(all []judged) map[*service]checkResults {
	change := sc.rollout.Revision
	byService := map[*service]checkResults{}
	for _, j := range all {
		p, c := j.newest(), byService[j.service]
		switch {
		case p.end != running:
		case !p.version().has(change):
			c.passesWithout = c.passesWithout || p.showsServiceWorks()
			c.isSteadyWithout = c.isSteadyWithout || p.hasPassedSince(sc.nowMs-healingTime.Milliseconds())
		case !p.hasTried(change): // the change makes no difference to it
		case p.isUncured():
			c.sickWith++
		case p.showsServiceWorks():
			c.passesWith = true
		}
		byService[j.service] = c
	}
	return byService
}
