package wire

// Problem is the body of every answer that reports an error (RFC 9457).
type Problem struct {
	Type    string  `json:"type"` // path of the page about the code, on every node
	Title   string  `json:"title"`
	Status  int     `json:"status"`
	Detail  string  `json:"detail"`
	Code    Code    `json:"code"`
	Outcome Outcome `json:"outcome"`         // not_applied, unknown, or applied if an earlier copy took effect
	Field   string  `json:"field,omitempty"` // the part of the request that is wrong
	Facts
	Node string `json:"node"`

	// Replayed says that an earlier copy of the request got this refusal. The facts are those of that time.
	Replayed bool `json:"replayed,omitempty"`
}

// Error returns the code and the detail, so that a *Problem is an error.
func (p *Problem) Error() string { return string(p.Code) + ": " + p.Detail }

// Facts are the reasons for a decision. Problems and the evidence log have them. Each is absent
// if it doesn't apply.
type Facts struct {
	Resource   string       `json:"resource,omitempty"` // the key, or the resource of the lock or transaction
	Key        string       `json:"key,omitempty"`      // the key or lock that the decision was about, if it is not Resource
	Token      uint64       `json:"token,omitempty"`    // of the request or the new lock
	MaxToken   uint64       `json:"maxToken,omitempty"` // tokens below this one are refused
	EnforcedBy *Enforcement `json:"enforcedBy,omitempty"`
	Issued     uint64       `json:"issued,omitempty"`    // the latest token of the resource
	IssuedFor  string       `json:"issuedFor,omitempty"` // the resource that the token belongs to, if it does not cover the key
	RequestID  string       `json:"requestId,omitempty"`
	Applied    *AppliedAt   `json:"applied,omitempty"`  // an earlier copy of the request took effect
	FailedOp   *int64       `json:"failedOp,omitempty"` // index of the operation that made the transaction fail

	Holder      string `json:"holder,omitempty"` // of the lock
	Fence       string `json:"fence,omitempty"`  // issue or write; see Acquire
	TTLMs       int64  `json:"ttlMs,omitempty"`
	RemainingMs int64  `json:"remainingMs,omitempty"` // until the lease ends, or the wait
	Ahead       int64  `json:"ahead,omitempty"`       // callers that are waiting before this one
	Continuity  bool   `json:"continuity,omitempty"`
	Rollout     string `json:"rollout,omitempty"` // prefix of the rollout for which the lock is held

	Current  *uint64 `json:"currentRevision,omitempty"`  // of the key; 0 if it does not exist
	Expected uint64  `json:"expectedSequence,omitempty"` // the next sequence number
	Horizon  uint64  `json:"horizon,omitempty"`          // the records of requests from before this revision may be gone
	Limit    string  `json:"limit,omitempty"`            // name of the limit
	Bound    int64   `json:"bound,omitempty"`            // its value

	Keys []string `json:"keys,omitempty"` // whose values are no longer kept; at most 100

	// These are as in Config. An ETag says that the layers form no document, which a consumer reports as a refusal.
	ETag  string   `json:"etag,omitempty"`
	Store string   `json:"store,omitempty"`
	Held  []uint64 `json:"held,omitempty"`

	Schema         string      `json:"schema,omitempty"` // key of the schema
	SchemaRevision uint64      `json:"schemaRevision,omitempty"`
	Violations     []Violation `json:"violations,omitempty"` // at most 8

	Restored *Restoration `json:"restored,omitempty"`

	Version  uint64 `json:"version,omitempty"`
	Revision uint64 `json:"revision,omitempty"` // of the change; for a refusal, of the store
	ClockMs  int64  `json:"clockMs,omitempty"`  // of the cluster's own clock
	At       string `json:"at,omitempty"`
}

// Violation is a rule of a schema that a value breaks. At and Rule are JSON pointers (RFC
// 6901).
type Violation struct {
	At      string `json:"at"`      // place in the value
	Rule    string `json:"rule"`    // place in the schema
	Message string `json:"message"` // such as "is above the maximum of 1000"; never quotes the value

	// Key is set for a tree schema. It is the key or folder that breaks the rule, and may not exist.
	Key string `json:"key,omitempty"`
}

// Enforcement says why tokens below MaxToken are refused.
type Enforcement struct {
	Resource string `json:"resource"` // the lock, which may cover the key
	Holder   string `json:"holder,omitempty"`
	Token    uint64 `json:"token"`
	At       string `json:"at,omitempty"`
	Revision uint64 `json:"revision"`
	Cause    string `json:"cause"` // issue, write, revoke, displace or restore
}

// AppliedAt says when a request took effect that was sent again and refused.
type AppliedAt struct {
	Revision uint64 `json:"revision"`
	Version  uint64 `json:"version,omitempty"`
	Token    uint64 `json:"token,omitempty"`
}
