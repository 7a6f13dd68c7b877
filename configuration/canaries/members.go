package canaries

import (
	"slices"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// member is a process that takes part, with its gaps to a target.
type member struct {
	rollouts.Report
	present *gap // of the keys that it has
	passed  *gap // of the last keys with which it was healthy; nil if there are none
	began   *gap // of the keys with which its failure began; nil without one
}

func (t *target) memberOf(s *fsm.State, r rollouts.Report) *member {
	m := &member{Report: r, present: t.gapOf(s, presentOf(r))}
	if r.Running != 0 && !t.isForeign(s, r.Running) {
		m.passed = t.gapOf(s, passedOf(r))
	}
	if r.Failed != 0 {
		m.began = t.gapOf(s, failedOf(r))
	}
	return m
}

// isForeign reports whether a revision is one of another store, which no restore has replaced since.
func (t *tree) isForeign(s *fsm.State, revision uint64) bool {
	return revision > s.Revision() || s.IsForeign(revision) && t.restore == 0
}

func presentOf(r rollouts.Report) version { return version{r.Revision, r.Held} }

func passedOf(r rollouts.Report) version { return version{r.Running, r.RunningHeld} }

// failedOf returns the keys with which a failure began. Only an earlier report may say which writes they lacked.
func failedOf(r rollouts.Report) version {
	switch r.Failed {
	case r.Revision:
		return presentOf(r)
	case r.Running:
		return passedOf(r)
	}
	for _, earlier := range r.Past() {
		if earlier.Revision == r.Failed {
			return version{r.Failed, earlier.Held}
		}
	}
	return version{revision: r.Failed}
}

// checks is false for a parent that leaves the check to its children. It waits like the others, and proves nothing.
func (m *member) checks() bool { return !m.OnlyForks }

func (m *member) isHealthy() bool { return m.checks() && m.State == wire.ConsumerHealthy }

// showsPassedWork reports whether the keys with which it was last healthy still work, as far as it knows.
func (m *member) showsPassedWork() bool {
	return m.checks() && m.passed != nil && (m.began == nil || !m.passed.covers(m.began))
}

// isBroken reports whether its failure began with keys that work for another one, so that its results say nothing.
// proof has the newest keys that work, and may be nil.
func (m *member) isBroken(proof *gap) bool {
	return m.began != nil && proof != nil && proof.covers(m.began)
}

// outlivesHistory reports whether later writes have pushed its values out of the store.
func (m *member) outlivesHistory() bool { return m.present.isGone && !m.present.byRestore }

// hasProvenKeys reports whether it or another member has been healthy with all the writes that it has.
func (m *member) hasProvenKeys(proof *gap) bool {
	return m.passed != nil && m.passed.covers(m.present) || proof != nil && proof.covers(m.present)
}

// hasOnlyFailed reports whether it has failed with its present keys, and has never been healthy with them. A check
// that fails with keys that work elsewhere doesn't count yet, because the program may be warming up.
func (m *member) hasOnlyFailed(proof *gap) bool {
	switch {
	case m.State == wire.ConsumerHealthy:
		return false
	case m.State == wire.ConsumerRefused && !m.Sick:
		return true
	case m.passed != nil && m.passed.covers(m.present):
		return false
	}
	return m.began != nil || m.CheckFailure != "" && (proof == nil || !proof.covers(m.present))
}

// wasSickAt reports whether it is sick, and was so at a revision. If no report is that old, the oldest has to do.
func (m *member) wasSickAt(revision uint64) bool {
	for written, r := range m.Past() {
		if !r.Sick {
			return false
		}
		if written < revision {
			break
		}
	}
	return true
}

// hasNothingToLose reports whether it fails so that any write may be its correction. After a restore, a program that
// has only refused the empty store of a new cluster still works with its old values.
func (m *member) hasNothingToLose(t *tree, proof *gap) bool {
	return m.wasSickAt(t.newest()) || !m.present.byRestore && m.hasOnlyFailed(proof)
}

// findProof returns the member that shows the newest keys to work, or nil.
func findProof(members []*member) (best *member) {
	for _, m := range members {
		if m.showsPassedWork() && (best == nil || len(m.passed.lacks) < len(best.passed.lacks)) {
			best = m
		}
	}
	return best
}

// readReports returns the running processes of a service that take part, and all ended ones of its home.
func (v Service) readReports(s *fsm.State) (running []rollouts.Report, ended []*fsm.Entry) {
	layers := v.Layers()
	for e := range s.Entries(v.reports(), "") {
		if e.Now.Deleted {
			ended = append(ended, e)
		} else if r, ok := v.readReport(s, e, layers); ok {
			running = append(running, r)
		}
	}
	return running, ended
}

func (v Service) readReport(s *fsm.State, e *fsm.Entry, layers []string) (rollouts.Report, bool) {
	r, ok := rollouts.ReadReport(s, e)
	return r, ok && takesPart(r) && hasKeys(r) && r.Value.Sender() == v.sender && slices.Equal(r.Prefixes, layers)
}

// refusesReports reports whether a full quota may keep a process from saying which keys it has.
func refusesReports(s *fsm.State, r rollouts.Report) bool {
	const growth = 256 // with the text of a failure
	// The whole entry counts, because this one could give up its earlier values, and others may have none.
	put := &fsm.Put{Key: r.Entry.Key, Value: make([]byte, r.Entry.Size()+growth), ContentType: r.Value.ContentType}
	op := &fsm.Acquire{Resource: put.Key, Holder: r.Value.Holder, Put: put, Replace: true}
	refusal := s.RefusesValue(fsm.Request{Author: r.Value.Author}, op)
	return refusal != nil && refusal.Code == fsm.LimitExceeded
}
