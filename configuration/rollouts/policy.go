package rollouts

import "github.com/fencekv/fencekv/configuration/rollouts/records"

// Policy returns the policy of a rollout, which may be nil.
func (r *Live) Policy() records.Policy {
	if r == nil {
		return records.SingleTrial
	}
	return r.Record.Policy()
}

// endCase is what it means that a process has ended on trial.
type endCase int

const (
	finalEnd    endCase = iota // it counts against the change
	firstEnd                   // a successor takes the place, and the bake begins again
	allowedStop                // the bake continues, while the service has a healthy process
)

// judgeEnd takes an instance's ends on trial, and returns the case of one. It is for a records.SurvivorTrial. In a
// single trial, each end is final.
func (r *Live) judgeEnd(ends []*process, n int) endCase {
	switch {
	case ends[n].end == stopped:
		return allowedStop
	case n > 0, r.isSuccessor(ends[n]): // another process has ended in its place before
		return finalEnd
	}
	return firstEnd
}
