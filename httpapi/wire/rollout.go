package wire

// RouteRollouts lists the latest rollout of each prefix. With a slash and a prefix after it, it says
// which consumers run the keys under that prefix.
const RouteRollouts = "/v1/rollouts"

// A consumer reports in the key RolloutPrefix + its last prefix + ConsumerInfix + a random ID.
const (
	RolloutPrefix = "rollouts/"
	ConsumerInfix = "@consumers/"
)

// ConsumerStopped is the reason with which a healthy consumer deletes its report before it exits. A
// report that ends in any other way belongs to a consumer that has died.
const ConsumerStopped = "the consumer has stopped"

// States of a consumer. It reports the first three itself.
const (
	ConsumerTrying  = "trying"
	ConsumerHealthy = "healthy"
	ConsumerRefused = "refused"
	ConsumerWaiting = "waiting" // it has not tried the newest keys yet
	ConsumerLost    = "lost"    // during a rollout, it died with the new values
	ConsumerGone    = "gone"    // during a rollout, it died without them
)

// Phases of a rollout. A pipeline records the first four.
const (
	PhaseRolling    = "rolling"
	PhaseBaking     = "baking"
	PhaseDone       = "done"
	PhaseRolledBack = "rolled-back"
	PhaseStuck      = "stuck"      // its pipeline has ended without finishing it
	PhaseSuperseded = "superseded" // the same, but the keys have changed since
)

// States of a prefix. The first one that applies counts.
const (
	RolloutStuck     = "stuck"
	RolloutRefused   = "refused" // a consumer has refused the keys, or was lost
	RolloutRolling   = "rolling" // a consumer is trying them, or waiting
	RolloutHealthy   = "healthy"
	RolloutUnwatched = "unwatched" // no consumer reports
)

// ConsumerReport is what a consumer says about itself, in a key that ends with its lease.
type ConsumerReport struct {
	Name     string   `json:"name"`
	Prefixes []string `json:"prefixes"`
	State    string   `json:"state"`
	Revision uint64   `json:"revision"`         // of the keys that State is about
	Running  uint64   `json:"running"`          // of the last keys with which it was healthy; 0 if there are none
	Reason   string   `json:"reason,omitempty"` // of a refusal
}

// Consumer is a report, with the state that it means for one prefix.
type Consumer struct {
	ConsumerReport
	At string `json:"at"` // of the report
}

// ConsumerCounts says how many consumers are in each state.
type ConsumerCounts struct {
	Healthy int64 `json:"healthy"`
	Trying  int64 `json:"trying"`
	Waiting int64 `json:"waiting"`
	Refused int64 `json:"refused"`
	Lost    int64 `json:"lost"`
	Gone    int64 `json:"gone"`
}

// Rollout is a change that a pipeline has written and watched.
type Rollout struct {
	Prefix   string `json:"prefix"`
	Phase    string `json:"phase"`
	Holder   string `json:"holder"`
	Author   string `json:"author,omitempty"`
	Token    uint64 `json:"token"`
	Revision uint64 `json:"revision"` // of the change
	Previous uint64 `json:"previous"` // a revision with the keys before it; 0 if none is known
	Changes  int64  `json:"changes"`
	Reason   string `json:"reason,omitempty"`
	Failure  string `json:"failure,omitempty"` // why it was rolled back
	At       string `json:"at"`                // when the pipeline last recorded a phase
}

// RolloutStatus answers GET /v1/rollouts/{prefix}.
type RolloutStatus struct {
	Consumers []Consumer     `json:"consumers"` // the worst first
	Prefix    string         `json:"prefix"`
	State     string         `json:"state"`
	Revision  uint64         `json:"revision"` // of the newest change under the prefix
	Counts    ConsumerCounts `json:"counts"`   // also of those beyond the limit
	Rollout   *Rollout       `json:"rollout,omitempty"`
	Read
}

// Rollouts answers GET /v1/rollouts.
type Rollouts struct {
	Rollouts []Rollout `json:"rollouts"` // stuck ones first
	More     int64     `json:"more"`     // how many are beyond the limit
	Read
}
