package records

// Settings are what the leader must know to continue a rollout whose pipeline is gone. Only apply --unattended stores
// them, and each end removes them.
type Settings struct {
	BakeMs       int64 `json:"bakeMs"`
	TimeoutMs    int64 `json:"timeoutMs"`
	MinConsumers int64 `json:"minConsumers"`
	HasCheck     bool  `json:"hasCheck,omitempty"`
}

// Why a node has left a rollout stuck.
const (
	LeftForCheck   = "check"
	LeftForRefusal = "refusal"
)

// Entrust asks the leader to continue the rollout if its pipeline is gone.
func (r *Record) Entrust(s Settings) { r.Unattended = &s }

// Leave keeps all leaders from continuing the rollout. why is LeftForCheck or LeftForRefusal.
func (r *Record) Leave(why string) { r.Unattended, r.Left = nil, why }

// SignByNode follows Finish or Undo if a node has continued the rollout. A pipeline that was only paused yields to it.
func (r *Record) SignByNode(by Ender) {
	r.sign(by)
	r.EndedByNode = true
}

// maxSettingMs keeps sums of the settings far from an overflow.
const maxSettingMs = 10 * 365 * 24 * 60 * 60 * 1000

// IsSteerable reports whether a record with settings is one that a pipeline could have stored. Anybody with the right
// can write other ones.
func (r *Record) IsSteerable() bool {
	s := r.Unattended
	switch {
	case s.BakeMs < 0, s.TimeoutMs <= 0, s.MinConsumers < 0, max(s.BakeMs, s.TimeoutMs) > maxSettingMs:
		return false
	case r.Changes <= 0, r.Previous == 0, r.Previous >= r.Revision:
		return false
	case !r.Yields, !r.KnowsUnrelated, r.EndedBy != "", r.Untested != "":
		return false
	}
	return r.Stages == nil || r.Stages.isValid()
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
