package wire

// AcceptedSuffix ends the key RolloutPrefix + a prefix + AcceptedSuffix, whose value is a revision in decimal digits.
// The writes under the prefix up to that revision need no canary.
const AcceptedSuffix = "@accepted"

// Canary is the consumer that tries the newest keys of a service, while others keep their values until it passes its
// health check.
type Canary struct {
	Name string `json:"name"`

	// State is ConsumerWaiting until it has begun, and then ConsumerTrying or ConsumerRefused. It is ConsumerLost if it
	// has ended before it was healthy.
	State string `json:"state"`

	Failing bool   `json:"failing,omitempty"` // a check has failed, it refuses the keys, or it is lost
	Failure string `json:"failure,omitempty"` // as a clause after its name. It lacks the details that the caller may not read

	Waiting int64 `json:"waiting"` // how many other consumers of its service wait for it; at least 1

	// Revision is that of the newest write for which they wait, and Prefix has that write. An accept takes both. They are
	// zero if the caller may not read the prefix.
	Prefix   string `json:"prefix,omitempty"`
	Revision uint64 `json:"revision,omitempty"`
	Restored bool   `json:"restored,omitempty"` // they also wait because of a restore
}
