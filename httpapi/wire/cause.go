package wire

// Cause says why some consumers don't work with their keys, and how to undo that. It has either Undo, a Rollout
// to abort, or NoUndo.
type Cause struct {
	// Found says that the Suspects are to blame. Otherwise they are only candidates, and there may be none.
	Found    bool            `json:"found"`
	Prefix   string          `json:"prefix"`             // of the first suspect if Found, otherwise one that First follows
	Suspects []SuspectChange `json:"suspects,omitempty"` // the oldest ten

	// Hidden says that the caller may not read all suspects. Found is then false, even if the node knows the cause.
	Hidden bool `json:"hidden,omitempty"`

	Consumers int64    `json:"consumers"`         // how many fail for this cause
	Crashed   int64    `json:"crashed,omitempty"` // of those; they may have been restarted
	Sick      int64    `json:"sick,omitempty"`    // of the consumers: they fail their health check
	Partial   bool     `json:"partial,omitempty"` // more fail, whose prefixes the caller may not read
	First     Consumer `json:"first"`

	Undo    []Undo      `json:"undo,omitempty"`    // all are needed
	Rollout *RolloutRef `json:"rollout,omitempty"` // it has made the change, and is unfinished
	NoUndo  string      `json:"noUndo,omitempty"`  // why none is advised, as a clause for people
}

// Undo is a Rollback that takes back only some changes of a prefix.
type Undo struct {
	Prefix string   `json:"prefix"`
	Only   []uint64 `json:"only"`
}

// RolloutRef names a rollout that is running or stuck. It needs no right to read that prefix.
type RolloutRef struct {
	Prefix   string `json:"prefix"`
	Phase    string `json:"phase"`
	Revision uint64 `json:"revision"` // of the change

	ContinuedBy string `json:"continuedBy,omitempty"` // as in Rollout; only in RolloutStatus.Overlapping
}
