package records

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// A rollout in stages writes its change at once, and admits the consumers to it a few at a time:
//
//  1. The record comes in the same transaction as the change, and admits nobody. So whoever has read the
//     change finds the record.
//  2. Consumers are admitted in the order in which their reports were created. So one number names them all,
//     and a new consumer is never among them, even if it replaces a canary. With the size "each", every
//     service has its own number. Only successors are named one by one.
//  3. A key is held back while it has the revision of the change. Stages don't hold a later write back.
//  4. Only a write of the record admits anybody to a stage. The death of the pipeline changes nothing.
//  5. A process that can't start without the change gets it outside the stages.

// Stages is the part of a Record that says who may use the change.
type Stages struct {
	wire.Stage
	Through uint64 `json:"through,omitempty"` // admits the reports that were created up to this revision
	Chosen  uint64 `json:"chosen,omitempty"`  // revision of the state from which Through was chosen
	Places  int64  `json:"places,omitempty"`  // consumers that were admitted, and alive during the open stage

	// Services replaces Through if a size is "each". It has that number by the ID of the service.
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

// ThroughFor returns the revision up to which the reports of a service are admitted.
func (st *Stages) ThroughFor(serviceID string) uint64 { return max(st.Through, st.Services[serviceID]) }

// HasSuccessor reports whether the report that was created at a revision is admitted as a successor.
func (st *Stages) HasSuccessor(created uint64) bool {
	_, found := st.Successors[created]
	return found
}

// HasStagesLeft reports whether the record has stages, and the last one, which admits everybody, is not open yet.
func (r *Record) HasStagesLeft() bool {
	return r.Stages != nil && max(r.Stages.Number, 1) <= int64(len(r.Stages.Sizes))
}

// PlanStages opens the first stage, and admits nobody. deleted has the keys that the change deletes, without the prefix.
func (r *Record) PlanStages(sizes, deleted []string) {
	r.Stages = &Stages{Stage: wire.Stage{Sizes: sizes, Number: 1}, Deleted: deleted}
}

// Continue adopts the change and the stages of a stuck rollout, so the same consumers stay admitted.
func (r *Record) Continue(stuck *Record) {
	r.Stages, r.Revision, r.Changes, r.AllowsWrites = stuck.Stages, stuck.Revision, stuck.Changes, stuck.AllowsWrites
	if stuck.Policy().HasSuccessors() {
		r.SetPolicy(SurvivorTrial)
	}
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
	r.StoredPhase, r.Bake = wire.PhaseRolling, nil
	st.Number++
	st.Chosen, st.Places = revision, p.Admitted+p.Unaffected
	if r.Policy().HasSuccessors() { // they may still get successors
		st.Places += p.Vacant
	}
}

// OpenLastStage is like OpenNextStage, and skips the stages in between.
func (r *Record) OpenLastStage(p *wire.StageProgress, revision uint64) {
	r.Stages.Number = int64(len(r.Stages.Sizes))
	r.OpenNextStage(p, revision)
}
