package rollouts

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has what package canaries must know about reports and records.

// Report is the last report of a process, which may have ended.
type Report struct {
	*wire.ConsumerReport // requests share it, so don't change it

	Entry *fsm.Entry
	Value *fsm.Value // holds the report
}

// ReadReport returns false if e, which may be nil, has no report that the store has kept.
func ReadReport(s *fsm.State, e *fsm.Entry) (Report, bool) {
	if e == nil {
		return Report{}, false
	}
	r, ok := readReport(s, e)
	if !ok || r.said == nil {
		return Report{}, false
	}
	return Report{&r.ConsumerReport, e, r.said}, true
}

// LastRefusal returns the reason of the newest refusal that the store has kept of the process, or "".
func (r Report) LastRefusal() string {
	for _, v := range r.Entry.Earlier {
		var earlier wire.ConsumerReport
		if json.Unmarshal(v.Data, &earlier) == nil && earlier.State == wire.ConsumerRefused {
			return newReport(earlier).Reason
		}
	}
	return ""
}

// Around has the latest rollouts that have keys in common with some layers.
type Around struct{ all []*rollout }

// FindAround returns them as they were recorded, so the result changes only with a write.
func FindAround(s *fsm.State, layers []string) (a Around) {
	for _, layer := range layers {
		for prefix := range recordedAround(s, layer) {
			isKnown := slices.ContainsFunc(a.all, func(r *rollout) bool { return r.prefix == prefix })
			if r := readStored(s, prefix); r != nil && !isKnown {
				a.all = append(a.all, &rollout{Live: r, prefix: prefix})
			}
		}
	}
	return a
}

// Changes returns the revisions of their changes.
func (a Around) Changes() (unfinished, undone, done []uint64) {
	for _, r := range a.all {
		switch {
		case r.IsOpen():
			unfinished = append(unfinished, r.Revision)
		case r.Phase == wire.PhaseDone:
			done = append(done, r.Revision)
		default:
			undone = append(undone, r.Revision)
		}
	}
	return unfinished, undone, done
}

// Unfinished returns the changes of the rollouts that are running or stuck. Unlike Changes, it leaves out the superseded
// ones, and so may walk over their keys.
func (a Around) Unfinished(s *fsm.State) (changes []uint64) {
	for _, r := range a.all {
		if r.IsOpen() && IsUnfinished(Read(s, r.prefix).Phase) {
			changes = append(changes, r.Revision)
		}
	}
	return changes
}

// HeldFrom returns the changes that stages keep from a consumer. Its report is nil if it has none.
func (a Around) HeldFrom(s *fsm.State, report *fsm.Entry) (changes []uint64) {
	for _, r := range a.all {
		if r.holdsBack() && !r.admits(s, r.prefix, report) {
			changes = append(changes, r.Revision)
		}
	}
	return changes
}

// IsRecordKey reports whether a key may be the RecordKey of a prefix.
func IsRecordKey(key string) bool { return strings.HasSuffix(key, recordSuffix) }

// AreUnchanged reports whether the keys of some layers are as they were at a revision, also those that expire.
func AreUnchanged(s *fsm.State, layers []string, revision uint64) bool {
	return !slices.ContainsFunc(layers, func(layer string) bool { return findChanges(s, layer).since(revision) })
}
