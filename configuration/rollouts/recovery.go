package rollouts

import (
	"bytes"
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// An instance that still fails after an undo can't test the same value again, because its failure would count as an
// earlier one. Nor can one that has not gone back yet, because the value would make no difference to it. So a pipeline
// waits for them before it writes such a value.

// undoneChange is a rollout whose old values were written back.
type undoneChange struct{ change, undo uint64 }

// findRecoveries returns wire.StageProgress.Recoveries.
func (sc *scope) findRecoveries(all []judged) (found []wire.Recovery) {
	if sc.rollout != nil {
		return nil
	}
	for _, u := range sc.findUndone() {
		var names []string
		for _, j := range all {
			if j.isRecoveringFrom(&sc.past, u) {
				names = append(names, j.newest().Name)
			}
		}
		if len(names) == 0 {
			continue
		}
		slices.Sort(names)
		found = append(found, wire.Recovery{
			Revision: u.change, Keys: sc.past.keysOf(sc.prefix, u), Consumers: int64(len(names)), Names: firstOf(names, maxNamed),
		})
	}
	return found
}

// findUndone returns those of the prefix whose records the store still has, the newest first.
func (sc *scope) findUndone() (undone []undoneChange) {
	changes := sc.past.of(sc.prefix).changes
	for _, r := range NewOutcomes(sc.s).recordsOf(sc.prefix) {
		next, _ := slices.BinarySearch(changes, r.previous+1)
		if r.phase == wire.PhaseRolledBack && next < len(changes) && changes[next] <= r.revision {
			undone = append(undone, undoneChange{changes[next], r.recorded})
		}
	}
	return firstOf(undone, maxNamed)
}

// keysOf returns the keys of a layer that a change has written or deleted, except those whose data its undo has kept.
func (p *past) keysOf(layer string, u undoneChange) (keys []string) {
	for _, written := range p.writtenAfter(layer, u.change-1) {
		v := p.valueIn(written.key, version{revision: u.change})
		if v == nil || v.Revision != u.change {
			continue
		}
		old := p.valueIn(written.key, version{revision: u.undo})
		if old == nil || old.Deleted != v.Deleted || !bytes.Equal(old.Data, v.Data) {
			keys = append(keys, written.key)
		}
	}
	slices.Sort(keys)
	return keys
}

// recoveryFacts is what the reports of an instance say about an undone change.
type recoveryFacts struct {
	workedBefore bool // it was healthy until it got the change
	harmed       bool // it was not healthy with the change in the end
	hasResult    bool // it has reported how it does since the undo
	recovered    bool // it has been healthy since
}

func (i *instance) isRecoveringFrom(past *past, u undoneChange) bool {
	p := i.newest()
	if p.end != running || p.lastHealthy().revision >= u.undo {
		return false
	}
	f := i.collectRecovery(past, u)
	staysSick := f.harmed && p.checksItself()
	mayRecover := !f.hasResult || staysSick
	return f.workedBefore && !f.recovered && mayRecover
}

// collectRecovery reads the reports back to the last one before the change.
func (i *instance) collectRecovery(past *past, u undoneChange) (f recoveryFacts) {
	var hadChange bool
	for _, p := range slices.Backward(i.processes) {
		var oldest *wire.ConsumerReport
		for _, r := range p.history(anyValue) {
			isHealthy := r.State == wire.ConsumerHealthy
			switch keys := newVersion(r.Revision, r.Held); {
			case keys.revision >= u.undo:
				f.hasResult = f.hasResult || r.State != wire.ConsumerTrying
				f.recovered = f.recovered || isHealthy
			case keys.has(u.change):
				if !hadChange { // this is its last report with the change
					f.harmed = !isHealthy || p.end.isCrash()
				}
				hadChange, oldest = true, r
			default:
				failedCheck := !isHealthy && r.CheckFailure != ""
				f.workedBefore = hadChange && r.Running != 0 && r.Failed == 0 && !failedCheck
				return f
			}
		}
		if p.hasLostReports() {
			f.workedBefore = oldest != nil && i.seemsToHaveWorked(past, oldest, u.change)
			return f
		}
	}
	return f
}

// seemsToHaveWorked is for an instance whose oldest kept report already has a change. If it has passed with that, the
// change may have cured it, unless its service works without the change now. If not, it must have passed with all
// that came before.
func (i *instance) seemsToHaveWorked(past *past, oldest *wire.ConsumerReport, change uint64) bool {
	passed := newVersion(oldest.Running, oldest.RunningHeld)
	if passed.has(change) {
		return slices.ContainsFunc(i.service.instances, func(other *instance) bool { return other != i && other.newest().isPassing() })
	}
	failedBefore := oldest.Failed != 0 && oldest.Failed < change
	return !failedBefore && past.covers(i.newest().layers, passed, newVersion(change-1, oldest.Held))
}

// isWrittenAgain reports whether a rollback has replaced a value of some keys, and later keys have that value again.
func (p *past) isWrittenAgain(layers []string, earlier, later version) bool {
	for _, layer := range layers {
		for _, written := range p.writtenAfter(layer, earlier.revision) {
			again := p.valueIn(written.key, later)
			if again == nil || history.Differ(again, p.valueIn(written.key, earlier)) {
				continue
			}
			undo := p.valueBefore(written.key, again)
			if undo != nil && undo.Revision > earlier.revision && history.IsRollback(undo) && history.Differ(undo, again) {
				return true
			}
		}
	}
	return false
}
