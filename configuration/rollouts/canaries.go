package rollouts

import (
	"encoding/json"
	"iter"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has what package canaries must know about reports and records.

// Report is the last report of a process, which may have ended.
type Report struct {
	*wire.ConsumerReport // requests share it, so don't change it

	Entry *fsm.Entry
	Value *fsm.Value // holds the report
	Home  string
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
	return Report{&r.ConsumerReport, e, r.said, r.home}, true
}

// Past yields the kept reports of the process, the newest first, each with the revision at which it was written.
func (r Report) Past() iter.Seq2[uint64, *wire.ConsumerReport] {
	return func(yield func(uint64, *wire.ConsumerReport) bool) {
		if !yield(r.Value.Revision, r.ConsumerReport) {
			return
		}
		for _, v := range r.Entry.Earlier {
			var earlier wire.ConsumerReport
			if v.Revision < r.Value.Revision && json.Unmarshal(v.Data, &earlier) == nil && !yield(v.Revision, &earlier) {
				return
			}
		}
	}
}

// Homes returns the prefixes under which the consumers of the query's prefix may report.
func (q Query) Homes(s *fsm.State) []string {
	own, _ := q.Index.choose(s, q.Prefix, q.Written)
	return own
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

// Recorded returns the newest value of their records, or nil.
func (a Around) Recorded() (newest *fsm.Value) {
	for _, r := range a.all {
		if newest == nil || r.Value.Revision > newest.Revision {
			newest = r.Value
		}
	}
	return newest
}

// HeldFrom returns the changes that stages keep from a consumer. Its report is nil if it has none.
func (a Around) HeldFrom(s *fsm.State, report *fsm.Entry) (changes []uint64) {
	for _, r := range a.all {
		if r.holdsBack() && !r.admits(s, report) {
			changes = append(changes, r.Revision)
		}
	}
	return changes
}

// Writer says who has written a value.
type Writer int

// The writers.
const (
	ByOther  Writer = iota
	ByChange        // of a rollout
	ByUndo          // of a rollout, which includes an abort
)

// WriterOf returns who has written a value of a key. Pipelines and aborts write the record in the same transaction.
func (a Around) WriterOf(s *fsm.State, key string, v *fsm.Value) Writer {
	for _, r := range a.all {
		if !fsm.Covers(r.prefix, key) {
			continue
		}
		if v.Revision == r.Revision {
			return ByChange
		}
		stored, _ := s.ValueAt(s.Entry(RecordKey(r.prefix)), v.Revision)
		if stored == nil || stored.Revision != v.Revision {
			continue
		}
		if record := decodeRecord(stored); record != nil && record.IsOpen() {
			return ByChange
		}
		return ByUndo
	}
	return ByOther
}

// MayFollow reports whether the reports of a principal count for a prefix.
func MayFollow(s *fsm.State, principal, prefix string) bool { return mayFollow(s, principal, prefix) }

// AreUnchanged reports whether the keys of some layers are as they were at a revision, also those that expire.
func AreUnchanged(s *fsm.State, layers []string, revision uint64) bool {
	return !slices.ContainsFunc(layers, func(layer string) bool { return findChanges(s, layer).since(revision) })
}
