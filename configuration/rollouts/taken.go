package rollouts

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file lists the changes that failing instances have taken since they last worked. It picks none of them.

// worksAfter is how long a process must stay healthy before its keys count as having worked. Many bad values pass the
// first checks.
const worksAfter = 2 * time.Minute

// taken is a change that failing instances of one service have.
type taken struct {
	first   *fsm.Value            // its oldest write
	writes  map[string]layerWrite // by key
	isUsed  bool                  // no later layer overrides one of those keys
	rollout *rollout              // nil unless an unfinished one has made it

	failing, working int64
	undo             map[string][]uint64 // the revisions that a rollback must name, by layer; nil if there is no way back
}

// layerWrite is the value of a key, with the instance's layer that has the key.
type layerWrite struct {
	layer string
	value *fsm.Value
}

func (t *taken) layers() (layers []string) {
	for _, w := range t.writes {
		layers = append(layers, w.layer)
	}
	return slices.Compact(slices.Sorted(slices.Values(layers)))
}

func (t *taken) hasKeyUnder(prefix string) bool {
	for key := range t.writes {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

func (t *taken) describeOrigin() wire.SuspectChange {
	v := t.first
	return wire.SuspectChange{
		Revision: v.Revision, At: wire.FormatTime(v.WallMs),
		Author: v.Author, Person: personOf(v), Holder: oneLine(v.Holder, maxName), Reason: oneLine(v.Reason, maxReason),
	}
}

// listChanges sets c.changes, or else c.earlier.
func (f *Fleet) listChanges(c *cause) {
	s := c.first.service
	c.changes = f.collectTaken(c, f.lastWorked)
	if len(c.changes) > 0 || len(f.everHealthy(s)) == 0 {
		f.completeTaken(c, c.changes)
		return
	}
	// A value can do its harm after hours. People should see the last change then, unless an instance works with it.
	all := f.collectTaken(c, func(*instance) version { return f.everHealthy(s)[0] })
	for _, last := range lastOf(all, 1) {
		if f.completeTaken(c, []*taken{last}); last.working == 0 {
			c.earlier = last
		}
	}
}

// collectTaken returns the changes between the good keys of each failing instance and those with which it fails, the
// oldest first.
func (f *Fleet) collectTaken(c *cause, goodFor func(*instance) version) []*taken {
	type span struct {
		good, bad         uint64
		goodHeld, badHeld string
	}
	layers := c.first.service.layers
	all, known := map[changeID]*taken{}, map[span]map[*taken]bool{} // thousands of instances share few spans
	for _, r := range c.rows {
		good, bad := goodFor(r.instance), r.failingKeys()
		if good.revision == 0 || f.isForeign(r.process) || f.isDiscarded(bad.revision) {
			continue
		}
		id := span{f.past.lastWriteUpTo(layers, good.revision), f.past.lastWriteUpTo(layers, bad.revision), encodeRevisions(good.held), encodeRevisions(bad.held)}
		if known[id] == nil {
			known[id] = f.past.addTaken(all, r.process, good, bad)
		}
		for t := range known[id] {
			t.failing++
		}
	}
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *taken) int { return cmp.Compare(a.first.Revision, b.first.Revision) })
	return slices.DeleteFunc(sorted, func(t *taken) bool { return !t.isUsed })
}

// addTaken adds the changes that a process has got between two versions to all, and returns them.
func (p *past) addTaken(all map[changeID]*taken, by *process, good, bad version) map[*taken]bool {
	added := map[*taken]bool{}
	for _, layer := range by.layers {
		for _, written := range p.writtenAfter(layer, good.complete()) {
			key := written.key
			old, isKnown := p.lookUp(key, good)
			isNew := func(v *fsm.Value) bool {
				return v != nil && !good.has(v.Revision) && (!isKnown || history.Differ(old, v))
			}
			for v := p.valueIn(key, bad); isNew(v); v = p.valueIn(key, version{v.Revision - 1, bad.held}) {
				t := cmp.Or(all[changeOf(v)], &taken{first: v, writes: map[string]layerWrite{}})
				all[changeOf(v)], added[t] = t, true
				if v.Revision < t.first.Revision {
					t.first = v
				}
				if len(layer) >= len(t.writes[key].layer) { // one layer may lie within another
					t.writes[key] = layerWrite{layer, v}
				}
				t.isUsed = t.isUsed || !by.Stages || p.isUsedIn(key, by.layers, bad)
			}
		}
	}
	return added
}

// completeTaken adds who works with some changes, and their ways back.
func (f *Fleet) completeTaken(c *cause, changes []*taken) {
	s := c.first.service
	for _, t := range changes {
		t.rollout = f.rolloutOf(t, s.layers)
	}
	for _, t := range lastOf(changes, maxSuspects) {
		key := slices.Min(slices.Collect(maps.Keys(t.writes)))
		written := t.writes[key].value
		for _, i := range c.working {
			keys := i.newest().lastHealthy()
			if keys.has(written.Revision) && !history.Differ(written, f.past.valueIn(key, keys)) {
				t.working++
			}
		}
		if t.rollout == nil {
			t.undo = f.planUndo(t, changes)
		}
	}
}

// works reports whether an instance runs, and its latest result is a good one. It may be trying newer keys.
func (f *Fleet) works(i *instance) bool {
	p := i.newest()
	isHealthy := p.end == running && p.State == wire.ConsumerHealthy
	return (isHealthy || p.isPassing()) && !f.mayBeDead(i)
}

// mayCrashAgain reports whether an instance has yet to stay up long enough after a crash.
func (sc *scope) mayCrashAgain(i *instance, prefixes []string) bool {
	if len(i.failures) == 0 {
		return false
	}
	facts := sc.collect(i, prefixes)
	return facts.isOnProbation()
}

// isReplaced reports whether the store has another value for a key of a change.
func (f *Fleet) isReplaced(t *taken) bool {
	for key, w := range t.writes {
		if history.Differ(w.value, f.past.valueIn(key, version{revision: f.s.Revision()})) {
			return true
		}
	}
	return false
}

// rolloutOf returns the unfinished rollout that has made a change, or nil.
func (f *Fleet) rolloutOf(t *taken, layers []string) *rollout {
	for _, r := range f.unfinishedAround(layers...) {
		for key, w := range t.writes {
			if r.Previous != 0 && r.Previous < w.value.Revision && w.value.Revision <= r.Revision && strings.HasPrefix(key, r.prefix) {
				return r
			}
		}
	}
	return nil
}

// planUndo returns one rollback for each layer of a change, so that what it has written for other services stays.
func (f *Fleet) planUndo(t *taken, listed []*taken) map[string][]uint64 {
	undo := map[string][]uint64{}
	for _, w := range t.writes {
		if known := undo[w.layer]; known == nil || w.value.Revision < known[0] { // its first part names a change
			undo[w.layer] = []uint64{w.value.Revision}
		}
	}
	for layer, only := range undo {
		if undo[layer] = f.completeUndo(layer, only, listed); undo[layer] == nil {
			return nil
		}
	}
	return undo
}

// completeUndo adds the later writes of the same keys, because a rollback reaches a write only together with those.
// It returns nil unless they are listed too. One that no failing instance has got yet may be the correction.
func (f *Fleet) completeUndo(layer string, only []uint64, listed []*taken) []uint64 {
	for IsPrintablePrefix(layer) && len(only) <= maxSuspects {
		changed, err := f.revert(layer, only)
		later, isRewritten := errors.AsType[*history.RewrittenError](err)
		if !isRewritten {
			if err != nil || changed == 0 {
				return nil
			}
			return slices.Sorted(slices.Values(only))
		}
		isLater := func(t *taken) bool {
			w, hasKey := t.writes[later.Key]
			return hasKey && w.value.Revision == later.Revision && t.rollout == nil
		}
		if !slices.ContainsFunc(listed, isLater) {
			return nil
		}
		only = append(only, later.Revision)
	}
	return nil
}

// reverted is a result of Fleet.revert.
type reverted struct {
	changed int
	err     error
}

// revert returns how many keys a rollback would change. It walks over a layer once for all services that share it.
func (f *Fleet) revert(layer string, only []uint64) (changed int, err error) {
	id := [2]string{layer, encodeRevisions(only)}
	if _, known := f.reverts[id]; !known {
		changes, err := history.Revert(f.s, layer, only)
		f.reverts[id] = reverted{len(changes), err}
	}
	return f.reverts[id].changed, f.reverts[id].err
}

// lastWorked returns the newest keys with which an instance stayed healthy for worksAfter, or else those of its
// service. Their revision is 0 if no good keys are known.
func (f *Fleet) lastWorked(i *instance) version {
	good := f.workedIn(i)
	if good.revision == 0 {
		good = f.workedFor(i.service)
	}
	for _, r := range f.unfinishedAround(i.service.layers...) {
		if change := f.writeOf(r); change != 0 && (r.holdsBack() || r.isDriven) { // it is on trial, however long its bake is
			good = good.without(change)
		}
	}
	return good
}

// workedFor is lastWorked for a new instance. A new service takes the first keys with which it was healthy.
func (f *Fleet) workedFor(s *service) version {
	if s.worked != nil {
		return *s.worked
	}
	good := f.beforeRollouts(s.layers)
	if healthy := f.everHealthy(s); len(healthy) > 0 {
		good = healthy[0]
	}
	for _, i := range s.instances {
		good = newest(good, f.workedIn(i))
	}
	s.worked = &good
	return good
}

func (f *Fleet) workedIn(i *instance) (best version) {
	for _, p := range i.processes {
		if !f.isForeign(p) {
			best = newest(best, p.lastingKeys(f.nowMs))
		}
	}
	return best
}

// lastingKeys is lastWorked for one process. If the store has lost the proof, the oldest kept report has to do.
func (p *process) lastingKeys(nowMs int64) version {
	var oldest version
	untilMs := p.livedUntilMs(nowMs)
	for v, r := range p.history(anyValue) {
		oldest = newVersion(r.Running, r.RunningHeld)
		if r.Failed != 0 {
			untilMs = v.WallMs
		} else if untilMs-v.WallMs >= worksAfter.Milliseconds() {
			return oldest
		}
	}
	if p.hasLostReports() {
		return oldest
	}
	return version{}
}

func lastOf[T any](all []T, most int) []T { return all[max(0, len(all)-most):] }
