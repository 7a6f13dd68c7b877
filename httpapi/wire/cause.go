package wire

// Cause describes a service whose consumers fail. It has either Undo, a Rollout to abort, or NoUndo.
type Cause struct {
	// Found says that a canary or a rollout has shown the Suspects to be at fault. Otherwise they are all changes that
	// the failing consumers have taken since they last stayed healthy for two minutes, and there may be none.
	Found    bool            `json:"found"`
	Prefix   string          `json:"prefix"`             // of the first suspect if Found, otherwise one that First follows
	Suspects []SuspectChange `json:"suspects,omitempty"` // the newest ten, the oldest first

	// Others has the rest of those changes if Found. Without any Suspects, it has the last change before the consumers
	// stayed healthy, unless one of them works with it.
	Others []SuspectChange `json:"others,omitempty"`

	Hidden bool `json:"hidden,omitempty"` // the caller may not read all those changes

	Consumers int64    `json:"consumers"`         // how many of the service fail
	Crashed   int64    `json:"crashed,omitempty"` // of those; they may have been restarted
	Sick      int64    `json:"sick,omitempty"`    // of the consumers: they fail their health check
	Working   int64    `json:"working,omitempty"` // how many of the service work
	Partial   bool     `json:"partial,omitempty"` // never set, because a service is always counted whole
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
