// Package rollouts has the rule by which the state of a rollout follows from the store's contents.
//
// Consumers report in keys that expire. A pipeline writes a record in the same
// transaction as its change. Nodes only read both, so all agree, and nothing has to be cleaned up
// when a consumer or a pipeline dies. DESIGN.md has the steps, states and promises.
package rollouts

import (
	"iter"
	"strings"
	"time"
	"unicode"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Live is the record of a prefix, together with what follows from the rest of the store. Only the Record can be
// stored. Its phase would release all consumers if it were stuck, because nodes ignore an unknown one.
type Live struct {
	records.Record // requests share its maps and slices, so don't change their contents

	Phase  string // the StoredPhase, or else stuck or superseded
	Author string // who has run the pipeline
	Person wire.Person
	Value  *fsm.Value // that holds the Record

	ContinuedBy string // as in wire.Rollout
}

// Ender returns how the record names somebody else who ends the rollout.
func (r *Live) Ender(name string) records.Ender {
	return records.Ender{Name: name, Author: r.Author, Person: r.Person}
}

const recordSuffix = "@rollout"

// RecordKey returns the key of the Record for a prefix.
func RecordKey(prefix string) string { return wire.RolloutPrefix + prefix + recordSuffix }

// PrefixOfRecord is the reverse of RecordKey.
func PrefixOfRecord(key string) (prefix string, isRecord bool) {
	prefix, isRecord = strings.CutSuffix(strings.TrimPrefix(key, wire.RolloutPrefix), recordSuffix)
	return prefix, isRecord && strings.HasSuffix(prefix, "/")
}

// PipelineLock returns the lock that a pipeline holds while it watches. The lock of the prefix doesn't
// show that, because it may belong to a longer job that has only passed on its token.
func PipelineLock(prefix string, token uint64) string {
	return wire.RolloutPrefix + prefix + "@pipelines/" + wire.FormatNumber(token)
}

// All yields the latest rollout of each prefix that mayRead allows.
func All(s *fsm.State, now time.Time, mayRead func(key string) bool) iter.Seq[*wire.Rollout] {
	return func(yield func(*wire.Rollout) bool) {
		for prefix := range recorded(s, "") {
			if !mayRead(prefix) {
				continue
			}
			r := describeLatest(s, prefix, now)
			viewer(mayRead).hideInRollout(r)
			if r != nil && !yield(r) {
				return
			}
		}
	}
}

// recorded yields the prefixes that begin with under, and may have a record.
func recorded(s *fsm.State, under string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range besideReports(s, wire.RolloutPrefix+under) {
			if prefix, isRecord := PrefixOfRecord(key); isRecord && !yield(prefix) {
				return
			}
		}
	}
}

// CountStuck returns how many rollouts are stuck. Those that a node continues count apart.
func CountStuck(s *fsm.State) (abandoned, continued int) {
	for prefix := range recorded(s, "") {
		switch r := Read(s, prefix); {
		case r == nil || r.Phase != wire.PhaseStuck:
		case r.ContinuedBy != "":
			continued++
		default:
			abandoned++
		}
	}
	return abandoned, continued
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
			r := records.Decode(put.Value, 0)
			return r != nil && r.StoredPhase == wire.PhaseRolledBack
		}
	}
	return false
}

// describeLatest is like latest, and adds what the leader will do.
func describeLatest(s *fsm.State, prefix string, now time.Time) *wire.Rollout {
	r := Read(s, prefix)
	described := r.describe(prefix)
	if r == nil {
		return nil
	}
	r.describeUnattended(described, s, now)
	// Read leaves this out, because it walks over the tree. The pipeline ends as soon as it sees the phase.
	if IsUnderWay(r.Phase) && r.AllowsWrites && r.isOverwritten(s, prefix) {
		described.Phase = wire.PhaseSuperseded
	}
	return described
}

// latest returns the latest rollout of a prefix, or nil.
func latest(s *fsm.State, prefix string) *wire.Rollout { return Read(s, prefix).describe(prefix) }

func (r *Live) describe(prefix string) *wire.Rollout {
	if r == nil {
		return nil
	}
	return &wire.Rollout{
		Prefix: prefix, Phase: r.Phase, Holder: oneLine(r.Holder, maxName), Author: oneLine(r.Author, maxName), Token: r.Token,
		Person:   wire.Person{ID: oneLine(r.Person.ID, maxName), Name: oneLine(r.Person.Name, maxName)},
		Revision: r.Revision, Previous: r.Previous, Changes: r.Changes,
		Reason: oneLine(r.Reason, maxReason), Failure: oneLine(r.Failure, maxReason), At: wire.FormatTime(r.Value.WallMs),
		EndedBy: oneLine(r.EndedBy, maxName), Recorded: r.Value.Revision, Stage: r.describeStage(),
		ContinuedBy: r.ContinuedBy, EndedByNode: r.EndedByNode && !r.IsOpen(),
	}
}

// Read returns the latest rollout of a prefix, or nil.
func Read(s *fsm.State, prefix string) *Live {
	r := readStored(s, prefix)
	switch {
	case r == nil || !r.IsOpen() || r.isWatched(s, prefix):
	case r.isSuperseded(s, prefix):
		r.Phase = wire.PhaseSuperseded
	default:
		r.Phase, r.ContinuedBy = wire.PhaseStuck, r.findDriver(s, prefix)
	}
	return r
}

// readStored is like Read, with the phase that was recorded.
func readStored(s *fsm.State, prefix string) *Live {
	return readStoredAt(s, prefix, fsm.MaxNumber)
}

// readStoredAt is readStored for an earlier revision. It finds nothing if the store has forgotten that.
func readStoredAt(s *fsm.State, prefix string, revision uint64) *Live {
	e := s.Entry(RecordKey(prefix))
	if e == nil {
		return nil
	}
	stored, _ := s.ValueAt(e, revision)
	if stored == nil {
		return nil
	}
	var shared *records.Record
	if stored == e.Now {
		shared = decodeOnce(s, slotID{key: e.Key}, []*fsm.Value{stored}, func() (*records.Record, int) {
			r := decodeRecord(stored)
			return r, len(stored.Data) + sizeWithoutTexts(r)
		})
	} else {
		shared = decodeRecord(stored)
	}
	if shared == nil {
		return nil
	}
	r := &Live{Record: *shared, Phase: shared.StoredPhase, Author: shared.Author, Person: shared.Person, Value: stored}
	r.DropUnusedSuccessors()
	if r.EndedBy == "" {
		r.Author, r.Person = stored.Author, personOf(stored)
	}
	return r
}

// decodeRecord returns nil if v is no record.
func decodeRecord(v *fsm.Value) *records.Record {
	if v.Deleted {
		return nil
	}
	return records.Decode(v.Data, v.Revision)
}

// sizeWithoutTexts returns about how much memory r takes, which may be nil.
func sizeWithoutTexts(r *records.Record) int {
	words := 70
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
func (r *Live) isWatched(s *fsm.State, prefix string) bool {
	f := s.Fence(PipelineLock(prefix, r.Token))
	return f != nil && f.Lock != nil && HeldLock(s, prefix, r.Token) != ""
}

// HeldLock returns the lock with the token of a rollout, which is prefix or one above it. It returns ""
// unless that lock is held.
func HeldLock(s *fsm.State, prefix string, token uint64) string {
	for folder := range FoldersOf(prefix) {
		if f := s.Fence(folder); f != nil && f.Lock != nil && f.Lock.Token == token {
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
func (r *Live) isSuperseded(s *fsm.State, prefix string) bool {
	if r.Stages != nil || r.AllowsWrites {
		return r.isOverwritten(s, prefix)
	}
	if r.Unattended != nil && r.IsIntact(s, prefix) { // the leader still owes it an end
		return false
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
