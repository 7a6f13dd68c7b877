package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The undo of a cure, such as a new password, makes a whole service sick again. So a sickness in a cured service is
// not blamed on the change. The cure follows from the reports alone, so every pipeline sees it, also a resumed one.

// cureFacts is what the health checks of one service say about the values before a change.
type cureFacts struct {
	oldWork   bool // an instance was passing when the change was written, or has passed without it since
	oldFail   bool // an instance was sick without the change
	healed    bool // one of those has passed with it
	forgotten bool // the store no longer knows how some instance did without it

	passing []*instance // that pass with the change now
}

// wasSick reports whether the whole service was sick before the change. If reports are missing, the sick instances
// may be broken machines among healthy ones. Then only a recovery proves it.
func (f *cureFacts) wasSick() bool {
	if f.oldWork || !f.oldFail {
		return false
	}
	return f.healed || !f.forgotten
}

// isCure reports whether the service works only with the change, as an instance other than except shows.
func (f *cureFacts) isCure(except *instance) bool {
	return f.wasSick() && slices.ContainsFunc(f.passing, func(i *instance) bool { return i != except })
}

// serviceChange names one change for one service.
type serviceChange struct {
	service *service
	change  uint64
}

func (f *Fleet) collectCure(s *service, change uint64) *cureFacts {
	id := serviceChange{s, change}
	if known := f.cures[id]; known != nil {
		return known
	}
	facts := &cureFacts{}
	for _, i := range s.instances {
		p := i.newest()
		if facts.oldWork {
			break // that decides, and reading the history of each report is slow
		}
		if p.ranSince(change) {
			facts.addResults(&f.past, i, change)
		}
		if p.isPassing() && p.lastHealthy().has(change) && p.hasTried(change) {
			facts.passing = append(facts.passing, i)
		}
	}
	f.cures[id] = facts
	return facts
}

// addResults reads the results of an instance's health check, back to the last one before the change.
func (f *cureFacts) addResults(past *past, i *instance, change uint64) {
	var hasPassed, wasSick bool
	for _, p := range slices.Backward(i.processes) {
		for v, r := range p.history(anyValue) {
			passes := r.State == wire.ConsumerHealthy && r.HasCheck && !r.OnlyForks
			switch keys := newVersion(r.Revision, r.Held); {
			case keys.has(change):
				hasPassed = hasPassed || passes
			case past.wasUndone(p.layers, keys, change): // a take-over aborts a moment before its write
			case passes:
				f.oldWork = f.oldWork || p.ranSince(change) // the outage may have begun after an earlier end
				return
			case r.Sick:
				wasSick, f.oldFail = true, true
				f.healed = f.healed || hasPassed
				if v.Revision < change {
					return
				}
			}
		}
		if p.hasLostReports() && p.entry.CreateRevision < change {
			f.forgotten = f.forgotten || p.HasCheck && !wasSick
			return
		}
	}
}

// wasUndone reports whether a rollback has replaced a value of some keys before a change.
func (p *past) wasUndone(layers []string, keys version, change uint64) bool {
	for _, layer := range layers {
		for _, written := range p.writtenAfter(layer, keys.revision) {
			old := p.valueIn(written.key, version{revision: change - 1})
			isUndo := old != nil && old.Revision > keys.revision && history.IsRollback(old)
			if isUndo && history.Differ(old, p.valueIn(written.key, keys)) {
				return true
			}
		}
	}
	return false
}

// isSparedByCure reports whether a failure is only a sickness, in a service that the change of a rollout has cured.
func (f *Fleet) isSparedByCure(x *failure, r *rollout) bool {
	change := f.writeOf(r)
	return change != 0 && x.isSickness() && f.collectCure(x.instance.service, change).isCure(x.instance)
}

// writeOf returns the revision of a rollout's change, or 0 if it has none. The record of a run that continues a
// rollout without stages has only a revision before the change.
func (f *Fleet) writeOf(r *rollout) uint64 {
	switch {
	case r.Changes > 0:
		return r.Revision
	case r.Previous == 0:
		return 0
	}
	changes := f.past.of(r.prefix).changes
	if next, _ := slices.BinarySearch(changes, r.Previous+1); next < len(changes) {
		return changes[next]
	}
	return 0
}

// hasCure reports whether the unfinished rollout has cured the service of some instance.
func (sc *scope) hasCure(all []judged) bool {
	change := sc.writeOf(sc.unfinished())
	mayHaveBeenSick := func(p *process) bool { return mayHaveRefused(p.entry) } // far cheaper than collectCure
	isCured := func(j judged) bool {
		return sc.concerns(j.prefixes) && slices.ContainsFunc(j.processes, mayHaveBeenSick) && sc.collectCure(j.service, change).isCure(nil)
	}
	return change != 0 && (slices.ContainsFunc(all, isCured) || sc.hasEarlyCure(all))
}

// hasEarlyCure reports whether a change mends values that have never passed a check. It may have come before they
// made anybody sick. Only advice and take-overs go by that.
func (sc *scope) hasEarlyCure(all []judged) bool {
	if !sc.rollout.holdsBack() {
		return false
	}
	checks := sc.compareChecks(all)
	return slices.ContainsFunc(all, func(j judged) bool {
		p, c := j.newest(), checks[j.service]
		failsWithout := p.end == running && !p.version().has(sc.rollout.Revision) && p.hasFailingCheck()
		return c.passesWith && !c.passesWithout && failsWithout && !sc.past.isSame(p.layers, p.lastHealthy(), p.version())
	})
}

// hasRelapse reports whether a sickness that only a cure excuses has begun during this run of the pipeline. That
// stops the run. The next one passes the instance by, or one machine could keep a cure from all others for ever.
func (sc *scope) hasRelapse(all []judged) bool {
	change := sc.writeOf(sc.unfinished())
	since := change
	if run := sc.s.Fence(PipelineLock(sc.prefix, sc.rollout.Token)); run != nil && run.Lock != nil {
		since = run.Lock.Revision
	}
	return slices.ContainsFunc(all, func(j judged) bool {
		if !j.spared || !j.failure.began.has(change) {
			return false
		}
		onset := j.failure.first.firstSickReport()
		return onset != nil && onset.Revision > since
	})
}

// firstSickReport returns the report with which the sickness of a process began, or nil if that is not known.
func (p *process) firstSickReport() (first *fsm.Value) {
	for v, r := range p.history(anyValue) {
		if r.Failed == 0 && !r.Sick {
			return first
		}
		if r.Sick {
			first = v
		}
	}
	if p.hasLostReports() {
		return nil
	}
	return first
}
