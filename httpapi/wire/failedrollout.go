package wire

// FailedRollout says that a value was part of a rollout that did not succeed. Writing it again gives it to all
// consumers at once. It needs only the right to read the key.
type FailedRollout struct {
	Phase    string `json:"phase"`    // PhaseRolledBack, or PhaseSuperseded if the key was overwritten before the end
	Revision uint64 `json:"revision"` // at which the rollout wrote the value
	At       string `json:"at,omitempty"`
}
