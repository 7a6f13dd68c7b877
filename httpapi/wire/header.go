package wire

// Headers of requests. Each may appear only once, unless it is a list. ParseNumber reads the numbers.
const (
	HeaderToken          = "Fence-Token"     // fencing token of a write
	HeaderIdempotencyKey = "Idempotency-Key" // request ID; see ParseRequestID
	HeaderRequestID      = "Request-Id"      // used if there is no Idempotency-Key, unless it is a tracer's ID
	HeaderRequestBase    = "Request-Base"    // revision of the store that the caller knew when it first sent the request
	HeaderSequence       = "Fence-Sequence"  // position of the write among those with the same token
	HeaderIfMatch        = "If-Match"        // "<revision>" of the key, or * if it must exist
	HeaderIfNoneMatch    = "If-None-Match"   // * if the key must not exist; on a read, the ETags that the caller has
	HeaderReason         = "Change-Reason"   // kept in the history, at most 256 bytes
	HeaderChangeID       = "Change-Id"       // the same for all transactions and batches that are parts of one change
	HeaderNow            = "Change-Now"      // true gives this write to all consumers, past canaries and stages
	HeaderContentMD5     = "Content-MD5"     // of a Terraform state or lock document, in base64
	HeaderPrefer         = "Prefer"          // "respond-async, wait=5" on an acquire, "heartbeat=10" on slow changes; see docs/reference/serve.md#behind-a-proxy
	HeaderLastEventID    = "Last-Event-Id"   // revision up to which a watcher has all changes
)

// Headers of answers. HeaderToken is in answers too, with the token of the key's last write.
const (
	HeaderOutcome         = "Fence-Outcome"           // on the answer to every write and lock operation; see Outcome
	HeaderETag            = "ETag"                    // revision of the key, in quotes
	HeaderRevision        = "Fence-Revision"          // revision of the write, or of the store on a read
	HeaderVersion         = "Fence-Version"           // how often the key was written
	HeaderMaxToken        = "Fence-Max-Token"         // tokens below this one are refused
	HeaderReplayed        = "Idempotency-Replayed"    // true if this is the recorded answer of an earlier send
	HeaderRequestWindowMs = "Fence-Request-Window-Ms" // for how long a resend does not run again
	HeaderAgeMs           = "Fence-Age-Ms"            // on a stale read: time since the node was last current
	HeaderProxied         = "Fence-Proxied"           // true on a refusal or a batch that may have come through a proxy
	HeaderLeader          = "Fencekv-Leader"          // URL of the leader, for the next request
	HeaderNode            = "Fencekv-Node"            // name of the node that answered
)

// HeaderStore has the ID of a store. Revisions can only be compared if their stores have the same ID.
// An answer names its own store. A request may name the one that its revisions come from.
const HeaderStore = "Fence-Store"

// Content types of answers.
const (
	TypeJSON    = "application/json"
	TypeProblem = "application/problem+json" // RFC 9457
	TypeBytes   = "application/octet-stream" // for a value without a content type
	TypeEvents  = "text/event-stream"        // server-sent events
	TypeLines   = "application/x-ndjson"     // one JSON object per line
	TypeHTTP    = "message/http"             // newlines as heartbeats, and then the real response
)

// Outcome says what became of a write or lock operation.
type Outcome string

// The outcomes. A header can have any of them. In a JSON body, a replay is applied with
// "replayed":true. A refusal is not_applied there, or applied if an earlier copy of the request took
// effect, see Facts.Applied.
const (
	Applied    Outcome = "applied"     // it took effect
	Replayed   Outcome = "replayed"    // it took effect earlier, under the same request ID
	Refused    Outcome = "refused"     // the store refused it; this copy changed nothing
	NotApplied Outcome = "not_applied" // it never reached the store; this copy changed nothing
	Unknown    Outcome = "unknown"     // it may have taken effect, or still may; send it again with the same request ID
)
