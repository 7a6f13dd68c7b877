// Package rollouts has the rule by which the state of a rollout follows from the store's contents.
//
// Consumers report in keys that end with their leases. A pipeline writes a record in the same
// transaction as its change. Nodes only read both, so all agree, and nothing has to be cleaned up
// when a consumer or a pipeline dies.
package rollouts

import (
	"cmp"
	"encoding/json"
	"iter"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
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
		for e := range s.Entries(wire.RolloutPrefix, "") {
			prefix, isRecord := strings.CutSuffix(strings.TrimPrefix(e.Key, wire.RolloutPrefix), recordSuffix)
			if !isRecord || !strings.HasSuffix(prefix, "/") || !wanted(prefix) {
				continue
			}
			if r := latest(s, prefix); r != nil && !yield(r) {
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

// IsUndo reports whether a rollback to a revision undoes a stuck rollout of the prefix.
func IsUndo(s *fsm.State, prefix string, to uint64) bool {
	r := latest(s, prefix)
	return r != nil && r.Phase == wire.PhaseStuck && r.Previous == to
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
	var r Record
	e := s.Entry(RecordKey(prefix))
	if e == nil || e.Now.Deleted || json.Unmarshal(e.Now.Data, &r) != nil {
		return nil
	}
	r.Revision = cmp.Or(r.Revision, e.Now.Revision)
	switch {
	case r.Phase == wire.PhaseDone || r.Phase == wire.PhaseRolledBack:
	case r.Phase != wire.PhaseRolling && r.Phase != wire.PhaseBaking:
		return nil // somebody uses the key for something else
	case r.isWatched(s, prefix):
	case r.isSuperseded(s, prefix):
		r.Phase = wire.PhaseSuperseded
	default:
		r.Phase = wire.PhaseStuck
	}
	return &wire.Rollout{
		Prefix: prefix, Phase: r.Phase, Holder: oneLine(r.Holder, maxName), Author: e.Now.Author, Token: r.Token,
		Revision: r.Revision, Previous: r.Previous, Changes: r.Changes,
		Reason: oneLine(r.Reason, maxReason), Failure: oneLine(r.Failure, maxReason), At: wire.FormatTime(e.Now.WallMs),
	}
}

// isWatched reports whether the pipeline is alive, and can still write the old values back.
func (r *Record) isWatched(s *fsm.State, prefix string) bool {
	if f := s.Fence(PipelineLock(prefix, r.Token)); f == nil || f.Lock == nil {
		return false
	}
	for i := range prefix {
		if prefix[i] != '/' {
			continue
		}
		if f := s.Fence(prefix[:i+1]); f != nil && f.Lock != nil {
			return f.Lock.Token == r.Token
		}
	}
	return false
}

// isSuperseded reports whether the keys differ from those that the rollout wrote. It counts them to
// find a delete. Deleted keys are forgotten after a while, and the rollout would then be stuck again.
func (r *Record) isSuperseded(s *fsm.State, prefix string) bool {
	keys := 0
	for e := range s.Entries(prefix, "") {
		if e.Now.Deleted {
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
