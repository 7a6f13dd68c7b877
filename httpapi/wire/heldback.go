package wire

// HeldBack compares the consumers that stages hold back with those that have the change.
type HeldBack struct {
	Working int64 `json:"working"` // of those that are waiting: they are healthy with the previous values

	// SickCanaries counts the consumers that fail their health check with the change of a stuck rollout, in services
	// where none passes with the change, and one passes without it.
	SickCanaries int64 `json:"sickCanaries,omitempty"`

	// Lasting says that this has been so for longer than health checks take to notice the end of an outage.
	Lasting bool `json:"lasting,omitempty"`
}
