package wire

// Policies lists policies in order of prefix. It answers GET /v1/policies.
type Policies struct {
	Policies []Policy `json:"policies"`
	Read
}

// Policy is the retention and the quota of a prefix, with what its keys use. A zero sets nothing.
type Policy struct {
	Prefix      string `json:"prefix"`
	RetentionMs int64  `json:"retentionMs,omitempty"` // how long all changes are kept
	MaxBytes    int64  `json:"maxBytes,omitempty"`
	MaxKeys     int64  `json:"maxKeys,omitempty"`

	Bytes        int64 `json:"bytes"`
	Keys         int64 `json:"keys"`
	HistoryBytes int64 `json:"historyBytes"` // the part of Bytes that is not for current values

	// With a quota, locks and their fences have a separate limit, which follows from it.
	LockBytes    int64 `json:"lockBytes,omitempty"`
	MaxLockBytes int64 `json:"maxLockBytes,omitempty"`

	// RolloutBytes counts the names of the prefix under rollouts/. At MaxLockBytes, new reports are refused.
	RolloutBytes int64 `json:"rolloutBytes,omitempty"`
}

// PolicyChange is the body of PUT /v1/policies/{prefix}. A nil field stays as it is, and 0 turns it off.
type PolicyChange struct {
	RetentionMs *int64 `json:"retentionMs,omitempty"`
	MaxBytes    *int64 `json:"maxBytes,omitempty"`
	MaxKeys     *int64 `json:"maxKeys,omitempty"`
}
