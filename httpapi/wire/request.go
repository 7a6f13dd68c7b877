package wire

// States of a request.
const (
	RequestApplied = "applied"
	RequestRefused = "refused" // Code says why
	RequestSealed  = "sealed"  // it did not take effect and never will
	RequestUnknown = "unknown" // sealed, but it may have taken effect earlier, and the record is gone
	RequestWaiting = "waiting" // for a lock
)

// Fate says what became of a request. It answers GET /v1/requests and POST /v1/seal.
type Fate struct {
	Scope       string  `json:"scope"`
	RequestID   string  `json:"requestId"`
	State       string  `json:"state"`
	Op          string  `json:"op,omitempty"`
	Code        Code    `json:"code,omitempty"` // of a refusal
	Revision    uint64  `json:"revision,omitempty"`
	Version     uint64  `json:"version,omitempty"`
	Created     bool    `json:"created,omitempty"`
	Token       uint64  `json:"token,omitempty"`
	Holder      string  `json:"holder,omitempty"`
	Author      string  `json:"author,omitempty"` // principal that sent it, if any; not in the answer to a seal
	Person      Person  `json:"person,omitzero"`
	Key         string  `json:"key,omitempty"`
	Current     *uint64 `json:"currentRevision,omitempty"` // of the key when the request was refused
	RemainingMs int64   `json:"remainingMs,omitempty"`     // until the record may be dropped, or the wait is over
	Read
}
