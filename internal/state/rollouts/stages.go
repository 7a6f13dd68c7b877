package rollouts

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
)

// A rollout in stages writes its change at once, and admits the consumers to it a few at a time:
//
//  1. The record comes in the same transaction as the change, and admits nobody. So whoever has read the
//     change finds the record.
//  2. Consumers are admitted in the order in which their reports were created. So one number names them all,
//     and a new consumer is never among them, even if it replaces a canary.
//  3. A key is held back while it has the revision of the change. A later write reaches everybody.
//  4. Only a write of the record admits anybody. The death of the pipeline changes nothing.

// Stages is the part of a Record that says who may use the change.
type Stages struct {
	wire.Stage
	Through uint64 `json:"through,omitempty"` // admits the reports that were created up to this revision
	Chosen  uint64 `json:"chosen,omitempty"`  // revision of the state from which Through was chosen
	Places  int64  `json:"places,omitempty"`  // consumers that were admitted, and alive during the open stage

	// Deleted has the keys that the change deletes, without the prefix. The store forgets deleted keys, and
	// nothing else would show that their values are missing.
	Deleted []string `json:"deleted,omitempty"`
}

// MaxStages limits the sizes of a rollout.
const MaxStages = 20

// StageSize returns how many consumers a size such as "3" or "25%" stands for, among all. A share is rounded up.
func StageSize(size string, all int64) (int64, error) {
	digits, isShare := strings.CutSuffix(size, "%")
	n, err := strconv.ParseUint(digits, 10, 31)
	switch {
	case err != nil || n == 0 || isShare && n > 99:
		return 0, fmt.Errorf("%q is neither a number of consumers above 0, nor a share from 1%% to 99%%", size)
	case isShare:
		return (int64(n)*all + 99) / 100, nil
	}
	return int64(n), nil
}

// describe returns what a status shows of the stages, which may be nil.
func (st *Stages) describe() *wire.Stage {
	if st == nil {
		return nil
	}
	stage := &wire.Stage{Sizes: []string{}, Number: st.Number}
	for _, size := range st.Sizes[:min(len(st.Sizes), MaxStages)] {
		stage.Sizes = append(stage.Sizes, oneLine(size, maxName))
	}
	return stage
}

// holdsBack reports whether the rollout is unfinished, and its last stage is not open yet.
func (r *Record) holdsBack() bool {
	return r != nil && r.Stages != nil && IsUnfinished(r.Phase) && max(r.Stages.Number, 1) <= int64(len(r.Stages.Sizes))
}

// admits reports whether a report, which may be nil, belongs to one of the stages that are open.
func (st *Stages) admits(report *fsm.Entry) bool {
	return report != nil && report.CreateRevision <= st.Through
}

// ownKeys yields the keys under a prefix that are still as the change has left them.
func (r *Record) ownKeys(s *fsm.State, prefix string) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for e := range s.Entries(prefix, "") {
			if e.Now.Revision == r.Revision && !yield(e) {
				return
			}
		}
	}
}

// forgottenKeys returns the keys that the change has deleted, and that the store no longer knows.
func (r *Record) forgottenKeys(s *fsm.State, prefix string) (keys []string) {
	for _, name := range r.Stages.Deleted {
		if s.Entry(prefix+name) == nil {
			keys = append(keys, prefix+name)
		}
	}
	return keys
}

// isOverwritten reports whether later changes have left nothing of a rollout in stages.
func (r *Record) isOverwritten(s *fsm.State, prefix string) bool {
	for range r.ownKeys(s, prefix) {
		return false
	}
	return len(r.forgottenKeys(s, prefix)) == 0
}

// Undo returns what takes back a rollout in stages of prefix, for the keys that begin with within. It leaves
// all later changes alone. The error is a *history.GoneError.
func (r *Record) Undo(s *fsm.State, prefix, within string) (changes []history.KeyChange, err error) {
	lost := slices.DeleteFunc(r.forgottenKeys(s, prefix), func(key string) bool { return !strings.HasPrefix(key, within) })
	for e := range r.ownKeys(s, within) {
		previous, known := s.TreeValueAt(e, r.Revision-1)
		if !known {
			lost = append(lost, e.Key)
		}
		if change := (history.KeyChange{Key: e.Key, Old: unlessDeleted(e.Now), New: unlessDeleted(previous)}); change.Old != change.New {
			changes = append(changes, change)
		}
	}
	if len(lost) > 0 {
		return nil, &history.GoneError{Revision: r.Revision - 1, Keys: lost[:1], Count: len(lost)}
	}
	return changes, nil
}

func unlessDeleted(v *fsm.Value) *fsm.Value {
	if v == nil || v.Deleted {
		return nil
	}
	return v
}

// HeldBy returns wire.RolloutStatus.HeldBy.
func HeldBy(s *fsm.State, prefix string) string {
	for other := range recordedAround(s, prefix) {
		if r, _ := Read(s, other); r.holdsBack() {
			return oneLine(other, fsm.MaxKeyBytes)
		}
	}
	return ""
}

// isHeldBack reports whether a consumer lacks keys under the fleet's prefix because of stages. Its refusal
// still counts if those keys have changed again.
func (f *fleet) isHeldBack(r *report, prefixes []string) bool {
	return slices.ContainsFunc(r.Held, func(revision uint64) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool {
			c := f.changesUnder(prefix)
			return c.current[revision] && (r.State != wire.ConsumerRefused || c.newest == revision)
		})
	})
}

// hasLostCanary reports whether a consumer has ended after it was admitted. It may have crashed before it
// could report that it has the change.
func (f *fleet) hasLostCanary(r *report) bool {
	return f.stages != nil && r.Stages && r.created <= f.stages.Through && r.now.Revision > f.stages.Chosen
}

// unproven returns the changes in stages that a consumer had when it failed, and that are not known to work. Its
// last healthy keys or those of its sibling lacked them, or it is a canary whose stages are not over. So they are
// suspects, however old.
func (d *detective) unproven(r, sibling *report, failed uint64) []uint64 {
	changes := slices.Concat(r.RunningHeld[:min(len(r.RunningHeld), maxPrefixes)], sibling.RunningHeld[:min(len(sibling.RunningHeld), maxPrefixes)])
	for _, layer := range r.layers() {
		if _, known := d.staged[layer]; !known {
			d.staged[layer] = nil
			for prefix := range recordedAround(d.s, layer) {
				if record, _ := readStored(d.s, prefix); record.holdsBack() {
					d.staged[layer] = append(d.staged[layer], record.Revision)
				}
			}
		}
		changes = append(changes, d.staged[layer]...)
	}
	slices.Sort(changes)
	return slices.DeleteFunc(slices.Compact(changes), func(change uint64) bool { return change > failed || slices.Contains(r.Held, change) })
}

// forKey returns the window of a key that has a value in it, which may be nil. An unproven change widens it.
func (w window) forKey(v *fsm.Value) window {
	if v != nil && slices.Contains(w.unproven, v.Revision) {
		w.ran = min(w.ran, v.Revision-1)
	}
	return w
}

// earliest returns the lowest ran of forKey.
func (w window) earliest() uint64 {
	for _, change := range w.unproven {
		w.ran = min(w.ran, max(change, 1)-1)
	}
	return w.ran
}

// openStages returns the stages of a prefix if they hold consumers back, or nil.
func openStages(s *fsm.State, prefix string) *Stages {
	if r, _ := Read(s, prefix); r.holdsBack() {
		return r.Stages
	}
	return nil
}

// Progress returns wire.RolloutStatus.Stages.
func Progress(s *fsm.State, prefix string) *wire.StageProgress {
	f := &fleet{s: s, prefix: prefix, changes: map[string]*changes{}}
	reports := slices.DeleteFunc(readReports(s), func(r *report) bool { return r.hasEnded() || len(f.sharedPrefixes(r.Prefixes)) == 0 })
	p := &wire.StageProgress{Obstacle: findObstacle(s, prefix, reports), Retained: hasRetention(s, prefix)}
	record, _ := Read(s, prefix)
	if !record.holdsBack() {
		return p
	}
	changes, err := record.Undo(s, prefix, prefix)
	if err != nil {
		p.Failure = "the store has not kept the previous values, which the other consumers need: " + err.Error()
		return p
	}
	var queue []uint64
	for _, r := range consumersOf(s, changes, reports) {
		healthy := f.stateOf(r, f.sharedPrefixes(r.Prefixes)) == wire.ConsumerHealthy
		switch {
		case r.created > record.Stages.Through:
			queue = append(queue, r.created)
		case healthy && !r.hasTried(record.Revision):
			p.Unaffected++
		case healthy:
			p.Healthy++
			fallthrough
		default:
			p.Admitted++
		}
	}
	record.Stages.fill(p, queue)
	return p
}

// fill completes p, which has the consumers that are admitted. queue has the others. A place stays vacant for
// the rest of its stage, or a value that makes consumers end would get one after the other.
func (st *Stages) fill(p *wire.StageProgress, queue []uint64) {
	p.Consumers, p.Vacant = p.Admitted+int64(len(queue)), max(0, st.Places-p.Admitted-p.Unaffected)
	if p.Admitted == 0 && p.Vacant > 0 {
		p.Failure = "all consumers that had the change have stopped"
		return
	}
	size, _ := StageSize(st.Sizes[max(st.Number, 1)-1], p.Consumers) // the pipeline has checked it
	if p.More = max(0, min(size-p.Admitted-p.Vacant, int64(len(queue)))); p.More > 0 {
		slices.Sort(queue)
		p.Through = queue[p.More-1]
	}
}

// hasTried reports whether a change may have made a difference to a consumer.
func (r *report) hasTried(change uint64) bool {
	return r.Tried == nil || r.Tried.Revision >= change && !slices.Contains(r.Tried.Held, change)
}

// consumersOf returns those who take part in stages, and use a key of changes. A key that one of their later
// prefixes overrides doesn't count, unless other stages keep that override from them.
func consumersOf(s *fsm.State, changes []history.KeyChange, reports []*report) (consumers []*report) {
	uses := map[string]bool{} // by layers and held changes, which most of a service shares
	for _, r := range reports {
		layers := r.layers()
		id := fmt.Sprintf("%q %d", layers, r.Held)
		if _, known := uses[id]; !known {
			has := func(key string) bool {
				e := s.Entry(key)
				return e != nil && !e.Now.Deleted && !slices.Contains(r.Held, e.Now.Revision)
			}
			uses[id] = slices.ContainsFunc(changes, func(c history.KeyChange) bool { return isUsed(c.Key, layers, has) })
		}
		if r.Stages && uses[id] {
			consumers = append(consumers, r)
		}
	}
	return consumers
}

// isUsed reports whether a key shows through a consumer's layers. has says whether the consumer has another key.
func isUsed(key string, layers []string, has func(key string) bool) bool {
	for i, layer := range layers {
		name, inside := strings.CutPrefix(key, layer)
		if inside && !slices.ContainsFunc(layers[i+1:], func(later string) bool { return has(later + name) }) {
			return true
		}
	}
	return false
}

// findObstacle returns wire.StageProgress.Obstacle. reports are those of the live consumers of the prefix.
func findObstacle(s *fsm.State, prefix string, reports []*report) string {
	if s.Level() < fsm.Level4 {
		return "the upgrade of the cluster to 0.5.0 is not finalized"
	}
	if s.Settings().History == 0 && !hasRetention(s, prefix) {
		return "the store keeps no previous values, which consumers need until they are admitted. Give the prefix a retention"
	}
	var names []string
	for _, r := range reports {
		if !r.Stages {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	const advice = "Upgrade exec and render to 0.5.0, and give programs that follow keys the option for stages"
	if len(names) > 1 {
		return fmt.Sprintf("%s and %d more would take the change at once. %s", slices.Min(names), len(names)-1, advice)
	}
	return fmt.Sprintf("%s would take the change at once. %s", names[0], advice)
}

func hasRetention(s *fsm.State, prefix string) bool {
	for p := range s.Policies() {
		if p.RetentionMs > 0 && strings.HasPrefix(prefix, p.Prefix) {
			return true
		}
	}
	return false
}
