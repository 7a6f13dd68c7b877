package records

import "github.com/fencekv/fencekv/httpapi/wire"

// The leader steers a rollout, and its job watches. The record is all that the two share:
//
//  1. The job stores the Settings together with the change.
//  2. The leader admits consumers, and bakes. Before a stage ends, it stores a Question. The job runs its check, and
//     takes the question back. So the job sees each stage, however short that is.
//  3. If the rollout fails, the leader stores a Verdict, and the job writes the old values back.
//
// Once the job is gone, the leader continues only if the record is Unattended. It then asks nobody, and undoes a change
// by itself.

// Settings are what the leader must know to steer a rollout. Each end removes them.
type Settings struct {
	BakeMs       int64 `json:"bakeMs"`
	TimeoutMs    int64 `json:"timeoutMs"` // without progress
	MinConsumers int64 `json:"minConsumers"`
	HasCheck     bool  `json:"hasCheck,omitempty"`

	// Resumes says that the job continues a rollout which nobody has watched for a while. A consumer may have failed
	// meanwhile for any reason, so the change is undone only if it is known to break a service.
	Resumes bool `json:"resumes,omitempty"`
	// BakesCures keeps the stages even if they only hold a cure back from sick consumers.
	BakesCures bool `json:"bakesCures,omitempty"`
}

// Bake is the bake of the open stage. The job shows it, and only a leader of 0.13.0 continues one that it has not begun.
type Bake struct {
	BeganMs int64  `json:"beganMs"`        // by the time on which the nodes agree
	From    uint64 `json:"from,omitempty"` // wire.Trials.BakeFrom at that moment
}

// Question says why the open stage is about to end.
type Question string

// The questions.
const (
	StageIsBaked  Question = "baked"
	StageIsFilled Question = "filled" // the settings have no bake
	StageIsIdle   Question = "idle"   // it has added no consumer, so it needs no bake
	StagesHurt    Question = "cure"   // they hold back only sick consumers, which the change cures
)

// Verdict says that the rollout has failed.
type Verdict struct {
	Failure string `json:"failure"` // a steering.Failure
	Undoes  bool   `json:"undoes,omitempty"`
	Stopped string `json:"stopped,omitempty"` // the consumer whose stop is the reason, if there is one
}

// Why the leader doesn't continue a rollout without its job.
const (
	LeftForCheck   = "check"
	LeftForRefusal = "refusal"
)

// Steer asks the leader to steer the rollout while its job lives.
func (r *Record) Steer(s Settings) { r.Steered = &s }

// Entrust asks the leader to continue the rollout if its job is gone.
func (r *Record) Entrust(s Settings) { r.Unattended = &s }

// Follow takes over from a stored record what the leader decides. Others may have written that record, so the job keeps
// its own word on which change it undoes, and on what the leader may do in its name.
func (r *Record) Follow(stored *Record) {
	r.StoredPhase, r.Stages, r.Untested = stored.StoredPhase, stored.Stages, stored.Untested
	r.Bake, r.Question, r.Verdict = stored.Bake, stored.Question, stored.Verdict
}

// Leave keeps all leaders from continuing the rollout without its job. why is a constant such as LeftForCheck.
func (r *Record) Leave(why string) { r.Unattended, r.Left = nil, why }

// BeginBake shows that the consumers of the open stage work.
func (r *Record) BeginBake(b Bake) { r.StoredPhase, r.Bake = wire.PhaseBaking, &b }

// DropBake is for a stage whose bake must begin again.
func (r *Record) DropBake() { r.Bake = nil }

// Ask makes the stage wait for its job.
func (r *Record) Ask(q Question) { r.Question = q }

// Confirm lets the stage end.
func (r *Record) Confirm() { r.Question = "" }

// Fail ends the steering. Unless the verdict is an undo, the rollout stays stuck.
func (r *Record) Fail(v Verdict) {
	r.Verdict, r.Steered = &v, nil
	if !v.Undoes {
		r.Unattended = nil
	}
}

// SignByNode follows Finish or Undo if a node has continued the rollout. A pipeline that was only paused yields to it.
func (r *Record) SignByNode(by Ender) {
	r.sign(by)
	r.EndedByNode = true
}

// maxSettingMs keeps sums of the settings far from an overflow.
const maxSettingMs = 10 * 365 * 24 * 60 * 60 * 1000

// IsSteerable reports whether the record and its settings are such that a job could have stored them. Anybody with the
// right can write other ones.
func (r *Record) IsSteerable(s *Settings) bool {
	switch {
	case s.BakeMs < 0, s.TimeoutMs <= 0, s.MinConsumers < 0, max(s.BakeMs, s.TimeoutMs) > maxSettingMs:
		return false
	case r.EndedBy != "", r.Untested != "":
		return false
	}
	return r.Stages == nil || r.Stages.isValid()
}

// HasOldValues reports whether the record names a change, and a revision with the keys before it.
func (r *Record) HasOldValues() bool {
	return r.Changes > 0 && 0 < r.Previous && r.Previous < r.Revision
}

func (st *Stages) isValid() bool {
	for _, size := range st.Sizes {
		if _, err := StageSize(size, 1); err != nil {
			return false
		}
	}
	count := int64(len(st.Sizes))
	return 1 <= count && count <= MaxStages && 1 <= st.Number && st.Number <= count+1
}
