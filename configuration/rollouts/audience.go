package rollouts

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxNamed limits the lists of names in a wire.Audience.
const maxNamed = 10

// addAudience adds who has the change of an unfinished rollout. That is only for messages, and decides nothing.
func (sc *scope) addAudience(p *wire.StageProgress, all []judged) {
	if sc.rollout == nil {
		return
	}
	a := &wire.Audience{}
	var admitted []*process
	checks := map[*service]*wire.ServiceChecks{}
	for _, j := range all {
		if stops := sc.countStops(j); stops.Times > 0 {
			a.Stops = append(a.Stops, stops)
		}
		if !sc.isAffected(j) {
			continue
		}
		newest := j.newest()
		if checks[j.service] == nil {
			checks[j.service] = &wire.ServiceChecks{}
		}
		countCheck(checks[j.service], newest)
		if sc.rollout.excludes(newest) || j.failsAnyway() {
			continue
		}
		admitted = append(admitted, newest)
		if j.state == wire.ConsumerHealthy {
			a.Healthy++
		}
	}
	a.Admitted = int64(len(admitted))
	slices.SortFunc(admitted, func(a, b *process) int { return byAge(b, a) }) // those of the latest stage first
	for _, process := range firstOf(admitted, maxNamed) {
		a.Names = append(a.Names, process.Name)
	}
	slices.Sort(a.Names)

	slices.SortFunc(a.Stops, func(a, b wire.Stops) int { return cmp.Or(cmp.Compare(b.Times, a.Times), cmp.Compare(a.Name, b.Name)) })
	a.Stops, a.MoreStops = firstOf(a.Stops, maxNamed), int64(max(0, len(a.Stops)-maxNamed))

	byName := func(a, b *service) int { return cmp.Compare(a.name, b.name) }
	for _, s := range slices.SortedFunc(maps.Keys(checks), byName) {
		a.Checks = append(a.Checks, *checks[s])
	}
	p.Audience = a
}

// isAffected reports whether an instance runs, and the change makes a difference to it or may still do so.
func (sc *scope) isAffected(j judged) bool {
	p, change := j.newest(), sc.rollout.Revision
	if p.end != running || !sc.concerns(j.prefixes) {
		return false
	}
	return sc.rollout.Changes == 0 || !p.version().has(change) || p.hasTried(change)
}

// countStops counts the processes of an instance that have stopped in good order while they had the change.
func (sc *scope) countStops(j judged) (stops wire.Stops) {
	for _, p := range j.processes {
		if p.end == stopped && p.hasEndedSince(sc.rollout.Revision) && sc.wasOnTrial(p, j.prefixes) {
			stops.Name = p.Name
			stops.Times++
		}
	}
	return stops
}

func countCheck(c *wire.ServiceChecks, p *process) {
	if p.HasCheck {
		c.Checked++
		return
	}
	c.Unchecked++
	c.UncheckedFor = min(cmp.Or(c.UncheckedFor, p.Name), p.Name)
}
