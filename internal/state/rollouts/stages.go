package rollouts

import (
	"crypto/sha256"
	"encoding/hex"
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
//     and a new consumer is never among them, even if it replaces a canary. With the size "each", every
//     service has its own number. Only the successors of trials.go are named one by one.
//  3. A key is held back while it has the revision of the change. A later write reaches everybody.
//  4. Only a write of the record admits anybody. The death of the pipeline changes nothing.

// Stages is the part of a Record that says who may use the change.
type Stages struct {
	wire.Stage
	Through uint64 `json:"through,omitempty"` // admits the reports that were created up to this revision
	Chosen  uint64 `json:"chosen,omitempty"`  // revision of the state from which Through was chosen
	Places  int64  `json:"places,omitempty"`  // consumers that were admitted, and alive during the open stage

	// Services replaces Through if a size is "each". It has that number by serviceID. It needs Level5.
	Services map[string]uint64 `json:"services,omitempty"`

	// Successors are admitted too. It has the revision at which each one's report was created, and that of the report
	// whose place it took, or 0 if that is not known. It needs a Policy with successors.
	Successors map[uint64]uint64 `json:"successors,omitempty"`

	// Deleted has the keys that the change deletes, without the prefix. The store forgets deleted keys, and
	// nothing else would show that their values are missing.
	Deleted []string `json:"deleted,omitempty"`
}

// MaxStages limits the sizes of a rollout.
const MaxStages = 20

// StageSize returns how many consumers a size such as "3" or "25%" stands for, among all. A share is rounded up.
// For "each" it returns 0, because the services decide that.
func StageSize(size string, all int64) (int64, error) {
	digits, isShare := strings.CutSuffix(size, "%")
	n, err := strconv.ParseUint(digits, 10, 31)
	switch {
	case size == wire.StageEach:
		return 0, nil
	case err != nil || n == 0 || isShare && n > 99:
		return 0, fmt.Errorf("%q is neither a number of consumers above 0, nor a share from 1%% to 99%%, nor the word each", size)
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
func (st *Stages) admits(s *fsm.State, report *fsm.Entry) bool {
	switch {
	case report == nil:
		return false
	case st.hasSuccessor(report.CreateRevision):
		return true
	case len(st.Services) == 0:
		return report.CreateRevision <= st.Through
	}
	r := decodeReport(s, report.Key, report.Now)
	return r != nil && report.CreateRevision <= st.through(serviceID(r.serviceOf(report.Now.Sender())))
}

// hasAdmitted is admits for a process that may have ended.
func (st *Stages) hasAdmitted(p *process) bool {
	return p.entry.CreateRevision <= st.through(serviceID(p.service)) || st.hasSuccessor(p.entry.CreateRevision)
}

func (st *Stages) hasSuccessor(created uint64) bool {
	_, found := st.Successors[created]
	return found
}

// AdmitMore admits those that the progress at a revision asks for, and reports whether there are any.
func (r *Record) AdmitMore(p *wire.StageProgress, revision uint64) bool {
	st := r.Stages
	if p.Trials != nil && p.Trials.Successors != nil {
		st.Successors = p.Trials.Successors
		return true
	}
	if p.More == 0 {
		return false
	}
	st.Through, st.Chosen, st.Places = p.Through, revision, p.Admitted+p.Unaffected+p.Vacant+p.More
	if p.Services != nil {
		st.Services = p.Services.Through
	}
	return true
}

// OpenNextStage ends the stage that has passed with the progress at a revision.
func (r *Record) OpenNextStage(p *wire.StageProgress, revision uint64) {
	st := r.Stages
	r.Phase = wire.PhaseRolling
	st.Number++
	st.Chosen, st.Places = revision, p.Admitted+p.Unaffected
	if r.Policy().HasSuccessors() { // they may still get successors
		st.Places += p.Vacant
	}
}

func (st *Stages) through(serviceID string) uint64 { return max(st.Through, st.Services[serviceID]) }

// serviceID names a service in a record. It is a hash, because the pipeline need not be allowed to read its layers.
func serviceID(service string) string {
	sum := sha256.Sum256([]byte(service))
	return hex.EncodeToString(sum[:8])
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
