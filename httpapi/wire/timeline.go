package wire

// Timeline is a page of the history of a resource. It answers GET /v1/timeline.
type Timeline struct {
	Events   []TimelineEvent `json:"events"`             // oldest first
	Leases   []TimelineLease `json:"leases"`             // of the tokens in Events, and others held meanwhile
	Next     string          `json:"next,omitempty"`     // send it as `before` to get earlier events
	Previous string          `json:"previous,omitempty"` // the same for later events, unless the newest page has them
	Later    int             `json:"later"`              // number of events after this page
	Reach    Reach           `json:"reach"`
	Read
}

// TimelineEvent is an entry of the evidence log, or a write. Writes have the code written or deleted,
// and their Seq and Index are 0.
type TimelineEvent struct {
	Decision
	Position string `json:"position"`
	Count    int    `json:"count"`            // keys of a transaction, or equal refusals in a row
	LastAt   string `json:"lastAt,omitempty"` // of those refusals
}

// TimelineLease is the life of one token. Fields are absent if the store has forgotten them.
type TimelineLease struct {
	Resource  string `json:"resource"`
	Holder    string `json:"holder"`
	Token     uint64 `json:"token"`
	GrantedAt string `json:"grantedAt,omitempty"`
	EndedAt   string `json:"endedAt,omitempty"`
	State     string `json:"state,omitempty"` // held, released, expired, revoked or restored
}

// Reach says since when each record is complete. A time is absent if nothing was forgotten.
type Reach struct {
	Locks          string `json:"locks,omitempty"`
	Refusals       string `json:"refusals,omitempty"`
	Administration string `json:"administration,omitempty"`
	Writes         string `json:"writes,omitempty"`
	LastKey        string `json:"lastKey,omitempty"` // writes to keys after this one are left out
}
