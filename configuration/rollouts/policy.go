package rollouts

import "github.com/fencekv/fencekv/configuration/rollouts/records"

// Policy returns the policy of a rollout, which may be nil.
func (r *Live) Policy() records.Policy {
	if r == nil {
		return records.SingleTrial
	}
	return r.Record.Policy()
}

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
	allowedStop                // the bake continues, while the service has a healthy process
)

// judgeEnd is for a records.SurvivorTrial. In a single trial, each end is final.
func judgeEnd(f endFacts) endCase {
	switch {
	case f.orderly:
		return allowedStop
	case f.repeated:
		return finalEnd
	}
	return firstEnd
}
