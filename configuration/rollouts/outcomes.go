package rollouts

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The undo of a rollout leaves one of these marks on the values that it writes. Stored data has them, so they
// never change.
const (
	UndoReason  = "the rollout failed" // ends the reason of a pipeline's undo
	AbortHolder = "rollout abort"      // holds the lock for the abort of a stuck rollout
)

// A retention can keep any number of values, so these limit the work of one request.
const (
	maxRecordBytes    = 4 << 20 // of all prefixes together
	maxRecordVersions = 1000    // of each prefix
	maxKeyVersions    = 1000
	maxKeyOutcomes    = 100
)

// Outcomes finds out how the rollouts of earlier values have ended. It serves one request.
type Outcomes struct {
	s       *fsm.State
	records map[string][]pastRecord // by prefix, the newest first
	decoded int                     // bytes of records
}

// pastRecord is one version of a Record. Its change was written after previous, and up to revision. A run that
// continues a stuck rollout may raise revision.
type pastRecord struct {
	previous, revision uint64
	phase              string
	recorded           uint64
}

// NewOutcomes returns the outcomes that a state knows.
func NewOutcomes(s *fsm.State) *Outcomes {
	return &Outcomes{s: s, records: map[string][]pastRecord{}}
}

// FailureOf returns the latest rollout that gave a key the same value as v, or nil if that has succeeded or there
// is none. A nil v stands for a delete.
func (o *Outcomes) FailureOf(key string, v *fsm.Value) *wire.FailedRollout {
	e := o.s.Entry(key)
	if e == nil {
		return nil
	}
	return findFailure(o.ofKey(e), v)
}

// FailedVersions returns FailureOf for the newest versions of a key, by their numbers.
func (o *Outcomes) FailedVersions(e *fsm.Entry) map[uint64]wire.FailedRollout {
	outcomes := o.ofKey(e)
	if len(outcomes) == 0 {
		return nil
	}
	failed := map[uint64]wire.FailedRollout{}
	for _, v := range o.newestValues(e, maxKeyVersions) {
		if failure := findFailure(outcomes, v); failure != nil {
			failed[v.Version] = *failure
		}
	}
	return failed
}

// outcome has a value that a rollout has written, and the phase with which the rollout has ended for it.
type outcome struct {
	value *fsm.Value
	phase string
}

// findFailure compares values and not versions, because a rollback writes a copy.
func findFailure(outcomes []outcome, v *fsm.Value) *wire.FailedRollout {
	i := slices.IndexFunc(outcomes, func(o outcome) bool { return history.IsSameValue(o.value, v) })
	if i < 0 || outcomes[i].phase == wire.PhaseDone {
		return nil
	}
	found := outcomes[i]
	return &wire.FailedRollout{Phase: found.phase, Revision: found.value.Revision, At: wire.FormatTime(found.value.WallMs)}
}

// ofKey returns the outcomes of a key, the newest first.
func (o *Outcomes) ofKey(e *fsm.Entry) (outcomes []outcome) {
	var records [][]pastRecord
	for folder := range FoldersOf(e.Key) {
		if found := o.recordsOf(folder); len(found) > 0 {
			records = append(records, found)
		}
	}
	var next *fsm.Value
	for _, v := range o.newestValues(e, maxKeyVersions) {
		if phase := finalPhase(records, v, next); phase != "" {
			outcomes = append(outcomes, outcome{v, phase})
		}
		if len(outcomes) == maxKeyOutcomes {
			break
		}
		next = v
	}
	return outcomes
}

// finalPhase returns "" unless a rollout has written v, and has ended for it. next has replaced v, or is nil.
func finalPhase(records [][]pastRecord, v, next *fsm.Value) string {
	if v.Leased {
		return ""
	}
	for _, ofPrefix := range records {
		for _, r := range ofPrefix {
			if r.previous < v.Revision && v.Revision <= r.revision {
				return r.finalPhase(next)
			}
		}
	}
	// Each step of a later rollout pushes a record out of the history. The key's own history lasts longer.
	if next != nil && isUndoOf(v, next) {
		return wire.PhaseRolledBack
	}
	return ""
}

func (r pastRecord) finalPhase(next *fsm.Value) string {
	switch {
	case r.phase == wire.PhaseRolledBack:
		return r.phase
	case next != nil && next.Revision < r.recorded:
		return wire.PhaseSuperseded
	case r.phase == wire.PhaseDone:
		return r.phase
	case next != nil:
		return wire.PhaseSuperseded
	}
	return ""
}

// isUndoOf reports whether the undo of a rollout has replaced v with next.
func isUndoOf(v, next *fsm.Value) bool {
	if v.Token == 0 || !history.IsRollback(next) {
		return false
	}
	borrowsToken := next.Token == v.Token && next.Author != v.Author // as the abort of a running rollout does
	isAbort := next.Holder == AbortHolder || strings.HasSuffix(next.RequestID, history.AbortMark) || strings.HasSuffix(next.RequestID, history.UndoMark)
	return borrowsToken || isAbort || strings.HasSuffix(next.Reason, ": "+UndoReason)
}

// recordsOf returns the last record of each rollout of a prefix that the store still has.
func (o *Outcomes) recordsOf(prefix string) []pastRecord {
	records, known := o.records[prefix]
	if known {
		return records
	}
	e := o.s.Entry(RecordKey(prefix))
	if e == nil {
		return nil
	}
	values := o.newestValues(e, maxRecordVersions)
	for n, stored := range values {
		if o.decoded >= maxRecordBytes {
			values = values[:n]
			break
		}
		o.decoded += len(stored.Data)
	}
	records = decodeOnce(o.s, slotID{key: e.Key, history: true}, values, func() ([]pastRecord, int) { return decodePast(values) })
	o.records[prefix] = records
	return records
}

func decodePast(values []*fsm.Value) (records []pastRecord, size int) {
	const recordBytes = 56
	for _, stored := range values {
		if r := decodeRecord(stored); r != nil && r.Previous != 0 { // otherwise the run has only watched the keys
			records = append(records, pastRecord{r.Previous, r.Revision, r.StoredPhase, stored.Revision})
		}
	}
	return slices.CompactFunc(records, func(a, b pastRecord) bool { return a.previous == b.previous }), recordBytes * cap(records)
}

func (o *Outcomes) newestValues(e *fsm.Entry, most int) (values []*fsm.Value) {
	for v := range o.s.Values(e) {
		if len(values) == most {
			break
		}
		values = append(values, v)
	}
	return values
}
