package records

// Policy says what it means to a rollout if a process ends with the change, and reports no failure.
type Policy int

const (
	// SingleTrial gives the change no second chance.
	SingleTrial Policy = iota
	// SurvivorTrial lets one successor try the change, and allows orderly stops if each service stays healthy
	// for the time of a bake.
	SurvivorTrial
)

// Policy returns the policy that the record stores.
func (r *Record) Policy() Policy {
	if r.RepeatTrial {
		return SurvivorTrial
	}
	return SingleTrial
}

// SetPolicy stores a policy in the record's fields.
func (r *Record) SetPolicy(p Policy) { r.RepeatTrial = p.HasSuccessors() }

// HasSuccessors reports whether another process can take the place of one that has ended.
func (p Policy) HasSuccessors() bool { return p != SingleTrial }

// DropUnusedSuccessors removes successors that the policy doesn't allow. Nodes that know no policies ignore them too.
func (r *Record) DropUnusedSuccessors() {
	if !r.Policy().HasSuccessors() {
		r.dropSuccessors()
	}
}

// dropSuccessors copies the stages, which other records may share.
func (r *Record) dropSuccessors() {
	if r.Stages != nil && r.Stages.Successors != nil {
		r.Stages = new(*r.Stages)
		r.Stages.Successors = nil
	}
}
