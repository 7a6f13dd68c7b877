package rollouts

import (
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// describeStage returns what a status shows of the stages, which may be nil.
func (r *Live) describeStage() *wire.Stage {
	st := r.Stages
	if st == nil {
		return nil
	}
	stage := &wire.Stage{Sizes: []string{}, Number: st.Number}
	for _, size := range st.Sizes[:min(len(st.Sizes), records.MaxStages)] {
		stage.Sizes = append(stage.Sizes, oneLine(size, maxName))
	}
	return stage
}

// isUnfinished is false if r is nil.
func (r *Live) isUnfinished() bool { return r != nil && IsUnfinished(r.Phase) }

// holdsBack reports whether the rollout is unfinished, and its last stage is not open yet.
func (r *Live) holdsBack() bool { return r.isUnfinished() && r.HasStagesLeft() }

// excludes reports whether a process, which may have ended, belongs to a stage that is not open yet.
func (r *Live) excludes(p *process) bool { return r.holdsBack() && !r.hasAdmitted(p) }

// admits reports whether the consumer of a report, which may be nil, gets the change of the rollout of prefix.
func (r *Live) admits(s *fsm.State, prefix string, report *fsm.Entry) bool {
	st := r.Stages
	switch {
	case report == nil:
		return false
	case st.HasSuccessor(report.CreateRevision), r.admitsStarter(s, prefix, report):
		return true
	case len(st.Services) == 0:
		return report.CreateRevision <= st.Through
	}
	said := decodeReport(s, report.Key, report.Now)
	return said != nil && report.CreateRevision <= st.ThroughFor(serviceID(said.serviceOf(report.Now.Sender())))
}

// admitsStarter reports whether a process has started since the change, and has refused the values without it. It may
// be new code that needs a key of the change, and it has nothing to lose. It takes no place in a stage.
func (r *Live) admitsStarter(s *fsm.State, prefix string, e *fsm.Entry) bool {
	if e.CreateRevision <= r.Revision {
		return false
	}
	stored, isReport := readReport(s, e)
	if !isReport {
		return false
	}
	p := &process{entry: e, said: stored.said, last: stored.report}
	for v, said := range p.history(anyValue) {
		switch {
		case newVersion(said.Revision, said.Held).has(r.Revision): // an earlier report says why it has the change
		case !refusesFirstValues(said), oldestValue(e).Revision <= r.Revision:
			return false
		case v != e.Now:
			return true
		default: // a rollout that nobody drives may have failed without an undo
			live := Read(s, prefix)
			return IsUnderWay(live.Phase) || live.ContinuedBy != ""
		}
	}
	return p.hasLostReports() // it has had the change for all the reports that the store keeps
}

// refusesFirstValues leaves out a sickness, because in an outage that would spread the change to each new process.
func refusesFirstValues(r *wire.ConsumerReport) bool {
	return r.State == wire.ConsumerRefused && r.Running == 0 && !r.Sick
}

// hasAdmitted reports whether a process, which may have ended, belongs to one of the stages that are open.
func (r *Live) hasAdmitted(p *process) bool {
	st := r.Stages
	return p.entry.CreateRevision <= st.ThroughFor(serviceID(p.service)) || st.HasSuccessor(p.entry.CreateRevision)
}

// serviceID names a service in a record. It is a hash, because the pipeline need not be allowed to read its layers.
func serviceID(service string) string {
	sum := sha256.Sum256([]byte(service))
	return hex.EncodeToString(sum[:8])
}

// ownKeys yields the keys under a prefix that are still as the change has left them.
func (r *Live) ownKeys(s *fsm.State, prefix string) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for e := range s.Entries(prefix, "") {
			if e.Now.Revision == r.Revision && !yield(e) {
				return
			}
		}
	}
}

// IsIntact reports whether all keys of the change are still as it has left them.
func (r *Live) IsIntact(s *fsm.State, prefix string) bool {
	var own int64
	for range r.ownKeys(s, prefix) {
		own++
	}
	return r.Changes > 0 && own >= r.Changes
}

// KnowsOwnKeys reports whether PlanUndo can tell the keys of the change from those of later writes.
func (r *Live) KnowsOwnKeys(s *fsm.State, prefix string) bool {
	if r.Stages != nil || r.IsIntact(s, prefix) {
		return true
	}
	return r.AllowsWrites && s.TreeForgotten(prefix).Revision < r.Revision // only stages list the deleted keys
}

// forgottenKeys returns the keys that the change has deleted, and that the store no longer knows.
func (r *Live) forgottenKeys(s *fsm.State, prefix string) (keys []string) {
	if r.Stages == nil {
		return nil
	}
	for _, name := range r.Stages.Deleted {
		if s.Entry(prefix+name) == nil {
			keys = append(keys, prefix+name)
		}
	}
	return keys
}

// isOverwritten reports whether later changes have left nothing of a rollout in stages.
func (r *Live) isOverwritten(s *fsm.State, prefix string) bool {
	for range r.ownKeys(s, prefix) {
		return false
	}
	return len(r.forgottenKeys(s, prefix)) == 0
}

// PlanUndo returns what takes back a rollout of prefix that KnowsOwnKeys, for the keys that begin with
// within. It leaves all later changes alone. The error is a *history.GoneError.
func (r *Live) PlanUndo(s *fsm.State, prefix, within string) (changes []history.KeyChange, err error) {
	lost := slices.DeleteFunc(r.forgottenKeys(s, prefix), func(key string) bool { return !strings.HasPrefix(key, within) })
	for e := range r.ownKeys(s, within) {
		previous, known := s.TreeValueAt(e, r.Revision-1)
		if !known {
			lost = append(lost, e.Key)
		}
		if change := (history.KeyChange{Key: e.Key, Old: history.Existing(e.Now), New: history.Existing(previous)}); change.Old != change.New {
			changes = append(changes, change)
		}
	}
	if len(lost) > 0 {
		return nil, &history.GoneError{Revision: r.Revision - 1, Keys: lost[:1], Count: len(lost)}
	}
	return changes, nil
}

// HeldValues returns the prefix of a running rollout above a key that holds consumers back, and how their values
// differ from the stored ones. It returns nothing if there is no such rollout, or the store has lost those values.
func HeldValues(s *fsm.State, key string) (prefix string, held []history.KeyChange) {
	for folder := range FoldersOf(key) {
		if r := Read(s, folder); r.holdsBack() && IsUnderWay(r.Phase) {
			held, _ = r.PlanUndo(s, folder, folder)
			return folder, held
		}
	}
	return "", nil
}

// heldBy returns wire.RolloutStatus.HeldBy.
func heldBy(s *fsm.State, prefix string) string {
	for other := range recordedAround(s, prefix) {
		if r := Read(s, other); r.holdsBack() {
			return oneLine(other, fsm.MaxKeyBytes)
		}
	}
	return ""
}
