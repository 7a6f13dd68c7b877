package rollouts

// Policy says what it means to a rollout if a process ends with the change, and reports no failure. Each policy
// tolerates more than the one before it.
type Policy int

const (
	// SingleTrial gives the change no second chance.
	SingleTrial Policy = iota
	// RepeatedTrial lets one successor try the change, see trials.go. It needs Level6.
	RepeatedTrial
	// SurvivorTrial also allows orderly stops, if one process of each service outlasts the bake, see stops.go.
	// Nodes of 0.7.0 take it for RepeatedTrial, so both must admit the same consumers.
	SurvivorTrial
)

// Policy returns the policy of a record, which may be nil.
func (r *Record) Policy() Policy {
	switch {
	case r == nil || !r.RepeatTrial:
		return SingleTrial
	case r.AllowsStops:
		return SurvivorTrial
	}
	return RepeatedTrial
}

// SetPolicy stores a policy in the fields that all releases read.
func (r *Record) SetPolicy(p Policy) {
	r.RepeatTrial, r.AllowsStops = p.HasSuccessors(), p == SurvivorTrial
}

// HasSuccessors reports whether another process can take the place of one that has ended.
func (p Policy) HasSuccessors() bool { return p != SingleTrial }

// endFacts is what is known about a process that has ended on trial.
type endFacts struct {
	orderly  bool // it has said that it stops
	repeated bool // another process has ended in its place before
}

// endCase is what such an end means.
type endCase int

const (
	finalEnd    endCase = iota // it counts against the change
	firstEnd                   // a successor takes the place, and the bake begins again
	allowedStop                // the bake continues, and the service needs a survivor
)

func (p Policy) judgeEnd(f endFacts) endCase {
	switch {
	case p == SurvivorTrial && f.orderly:
		return allowedStop
	case p == SingleTrial || f.repeated:
		return finalEnd
	}
	return firstEnd
}
