// Package rollouts has the rule by which the state of a rollout follows from the store's contents.
//
// Consumers report in keys that expire. A pipeline writes a record in the same
// transaction as its change. Nodes only read both, so all agree, and nothing has to be cleaned up
// when a consumer or a pipeline dies. DESIGN.md has the steps, states and promises.
package rollouts

import (
	"cmp"
	"encoding/json"
	"iter"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
)

// Record is what a pipeline stores about the latest rollout of a prefix.
type Record struct {
	Phase    string `json:"phase"`
	Holder   string `json:"holder"`
	Token    uint64 `json:"token"`
	Revision uint64 `json:"revision,omitempty"` // of the change; 0 if that is the revision of the record
	Previous uint64 `json:"previous"`
	Changes  int64  `json:"changes"`
	Keys     int    `json:"keys"` // under the prefix after the change
	Reason   string `json:"reason,omitempty"`
	Failure  string `json:"failure,omitempty"`
	EndedBy  string `json:"endedBy,omitempty"` // who has aborted or accepted the rollout
	Author   string `json:"author,omitempty"`  // the pipeline's principal, if EndedBy has written the record

	Person wire.Person `json:"person,omitzero"` // who has run the pipeline, like Author

	// Yields says that the pipeline stops when somebody else ends its rollout. That of 0.3.0 would undo it.
	Yields bool `json:"yields,omitempty"`

	// KnowsUnrelated says that the pipeline undoes nothing for a consumer that is wire.Consumer.Unrelated.
	KnowsUnrelated bool `json:"knowsUnrelated,omitempty"`

	// These two store the Policy. Use its methods instead.
	RepeatTrial bool `json:"repeatTrial,omitempty"`
	AllowsStops bool `json:"allowsStops,omitempty"`

	// Passed has the services in which a process has outlasted a bake, by serviceID, each with the
	// wire.Survivors.Processes of that time. Nodes before 0.9.0 ignore it.
	Passed map[string]int64 `json:"passed,omitempty"`

	// Untested is the wire.Untested.Case for which the pipeline has stopped. The phase stays, because older nodes
	// ignore a record with an unknown phase.
	Untested string `json:"untested,omitempty"`

	Stages *Stages `json:"stages,omitempty"` // nil if all consumers get the change at once
}

// Encode returns the value to store.
func (r *Record) Encode() []byte {
	value, _ := json.Marshal(r) // strings and numbers can't fail
	return value
}

const recordSuffix = "@rollout"

// RecordKey returns the key of the Record for a prefix.
func RecordKey(prefix string) string { return wire.RolloutPrefix + prefix + recordSuffix }

// PipelineLock returns the lock that a pipeline holds while it watches. The lock of the prefix doesn't
// show that, because it may belong to a longer job that has only passed on its token.
func PipelineLock(prefix string, token uint64) string {
	return wire.RolloutPrefix + prefix + "@pipelines/" + wire.FormatNumber(token)
}

// All yields the latest rollout of each prefix for which wanted is true.
func All(s *fsm.State, wanted func(prefix string) bool) iter.Seq[*wire.Rollout] {
	return func(yield func(*wire.Rollout) bool) {
		for prefix := range recorded(s, "") {
			if !wanted(prefix) {
				continue
			}
			if r := latest(s, prefix); r != nil && !yield(r) {
				return
			}
		}
	}
}

// recorded yields the prefixes that begin with under, and may have a record.
func recorded(s *fsm.State, under string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range besideReports(s, wire.RolloutPrefix+under) {
			prefix, isRecord := strings.CutSuffix(strings.TrimPrefix(key, wire.RolloutPrefix), recordSuffix)
			if isRecord && strings.HasSuffix(prefix, "/") && !yield(prefix) {
				return
			}
		}
	}
}

// CountStuck returns how many rollouts are stuck.
func CountStuck(s *fsm.State) (n int) {
	for r := range All(s, func(string) bool { return true }) {
		if r.Phase == wire.PhaseStuck {
			n++
		}
	}
	return n
}

// IsUndo reports whether a rollback to a revision undoes an unfinished rollout of the prefix.
func IsUndo(s *fsm.State, prefix string, to uint64) bool {
	r := latest(s, prefix)
	return r != nil && IsUnfinished(r.Phase) && r.Previous == to
}

// RecordsUndo reports whether txn is the one with which a pipeline writes the old values back. Its record
// says so.
func RecordsUndo(txn *fsm.Txn) bool {
	for key, put := range fsm.Writes(txn) {
		if put != nil && strings.HasSuffix(key, recordSuffix) && key == RecordKey(txn.Resource) {
			var r Record
			return json.Unmarshal(put.Value, &r) == nil && r.Phase == wire.PhaseRolledBack
		}
	}
	return false
}

// latest returns the latest rollout of a prefix, or nil.
func latest(s *fsm.State, prefix string) *wire.Rollout {
	r, stored := Read(s, prefix)
	if r == nil {
		return nil
	}
	return &wire.Rollout{
		Prefix: prefix, Phase: r.Phase, Holder: oneLine(r.Holder, maxName), Author: oneLine(r.Author, maxName), Token: r.Token,
		Person:   wire.Person{ID: oneLine(r.Person.ID, maxName), Name: oneLine(r.Person.Name, maxName)},
		Revision: r.Revision, Previous: r.Previous, Changes: r.Changes,
		Reason: oneLine(r.Reason, maxReason), Failure: oneLine(r.Failure, maxReason), At: wire.FormatTime(stored.WallMs),
		EndedBy: oneLine(r.EndedBy, maxName), Recorded: stored.Revision, Stage: r.Stages.describe(),
	}
}

// Read returns the record of a prefix with the phase that it has now, and the value that holds it. Both are
// nil if there is none. Requests share the maps and slices of its stages, so don't change their contents.
func Read(s *fsm.State, prefix string) (*Record, *fsm.Value) {
	r, stored := readStored(s, prefix)
	switch {
	case r == nil || !IsUnderWay(r.Phase) || r.isWatched(s, prefix):
	case r.isSuperseded(s, prefix):
		r.Phase = wire.PhaseSuperseded
	default:
		r.Phase = wire.PhaseStuck
	}
	return r, stored
}

// readStored is like Read, with the phase that was recorded.
func readStored(s *fsm.State, prefix string) (*Record, *fsm.Value) {
	return readStoredAt(s, prefix, fsm.MaxNumber)
}

// readStoredAt is readStored for an earlier revision. It finds nothing if the store has forgotten that.
func readStoredAt(s *fsm.State, prefix string, revision uint64) (*Record, *fsm.Value) {
	e := s.Entry(RecordKey(prefix))
	if e == nil {
		return nil, nil
	}
	stored, _ := s.ValueAt(e, revision)
	if stored == nil {
		return nil, nil
	}
	var shared *Record
	if stored == e.Now {
		shared = decodeOnce(s, slotID{key: e.Key}, []*fsm.Value{stored}, func() (*Record, int) {
			r := decodeRecord(stored)
			return r, len(stored.Data) + r.sizeWithoutTexts()
		})
	} else {
		shared = decodeRecord(stored)
	}
	if shared == nil {
		return nil, nil
	}
	r := *shared
	if r.Stages != nil {
		r.Stages = new(*r.Stages)
	}
	if s.Level() < fsm.Level6 { // older nodes must come to the same result
		r.SetPolicy(SingleTrial)
	}
	if r.Stages != nil && !r.Policy().HasSuccessors() {
		r.Stages.Successors = nil
	}
	if r.EndedBy == "" {
		r.Author, r.Person = stored.Author, personOf(stored)
	}
	return &r, stored
}

// decodeRecord returns nil if v is no record.
func decodeRecord(v *fsm.Value) *Record {
	var r Record
	if v.Deleted || json.Unmarshal(v.Data, &r) != nil {
		return nil
	}
	if r.Phase != wire.PhaseDone && r.Phase != wire.PhaseRolledBack && !IsUnderWay(r.Phase) {
		return nil // somebody uses the key for something else
	}
	r.Revision = cmp.Or(r.Revision, v.Revision)
	return &r
}

// sizeWithoutTexts returns about how much memory r takes, which may be nil.
func (r *Record) sizeWithoutTexts() int {
	words := 42
	if r != nil {
		words += 5 * len(r.Passed)
	}
	if r != nil && r.Stages != nil {
		st := r.Stages
		words += 2*(cap(st.Sizes)+cap(st.Deleted)) + 5*(len(st.Services)+len(st.Successors))
	}
	return 8 * words
}

// IsUnderWay reports whether a phase is that of a rollout which its pipeline is watching.
func IsUnderWay(phase string) bool { return phase == wire.PhaseRolling || phase == wire.PhaseBaking }

// IsUnfinished reports whether a phase is that of a rollout which can be aborted or accepted.
func IsUnfinished(phase string) bool { return IsUnderWay(phase) || phase == wire.PhaseStuck }

// isWatched reports whether the pipeline is alive, and can still write the old values back.
func (r *Record) isWatched(s *fsm.State, prefix string) bool {
	f := s.Fence(PipelineLock(prefix, r.Token))
	return f != nil && f.Lock != nil && r.HeldLock(s, prefix) != ""
}

// HeldLock returns the lock with the token of the rollout, which is prefix or one above it. It returns ""
// unless that lock is held.
func (r *Record) HeldLock(s *fsm.State, prefix string) string {
	for folder := range foldersOf(prefix) {
		if f := s.Fence(folder); f != nil && f.Lock != nil && f.Lock.Token == r.Token {
			return f.Resource
		}
	}
	return ""
}

// Holding returns a rollout that is under way with a lock and its token, or nil.
func Holding(s *fsm.State, lock string, token uint64) *wire.Rollout {
	if !strings.HasSuffix(lock, "/") {
		return nil
	}
	for prefix := range recorded(s, lock) {
		if f := s.Fence(PipelineLock(prefix, token)); f != nil && f.Lock != nil {
			if r := latest(s, prefix); r != nil && r.Token == token && IsUnderWay(r.Phase) {
				return r
			}
		}
	}
	return nil
}

// isSuperseded reports whether the keys differ from those that the rollout wrote. It counts them to
// find a delete. Deleted keys are forgotten after a while, and the rollout would then be stuck again.
func (r *Record) isSuperseded(s *fsm.State, prefix string) bool {
	if r.Stages != nil {
		return r.isOverwritten(s, prefix)
	}
	keys := 0
	for e := range history.Entries(s, prefix, "") {
		if e.Now.Deleted || e.Now.Leased {
			continue
		}
		if keys++; e.Now.Revision > r.Revision {
			return true
		}
	}
	return keys != r.Keys
}

// Limits of texts, in characters. Longer ones are cut.
const (
	maxName   = 256
	maxReason = 1000
)

// oneLine returns a text without the characters that control a terminal, and cuts it after most.
func oneLine(text string, most int) string {
	var line []rune
	for _, r := range text {
		if len(line) == most {
			return string(line) + "..."
		}
		if !unicode.IsPrint(r) {
			r = ' '
		}
		line = append(line, r)
	}
	return string(line)
}

func personOf(v *fsm.Value) wire.Person { return wire.Person{ID: v.Person.ID(), Name: v.Person.Name()} }
