package wire

// Code names a decision or an error. Codes don't change, so programs can depend on them. Use
// Lookup to find out what a code means.
type Code string

// Codes of refusals by the store.
const (
	CodeStaleOwner       Code = "stale_owner"
	CodeTokenRequired    Code = "token_required"
	CodeTokenNotIssued   Code = "token_not_issued"
	CodeTokenRetired     Code = "token_retired"
	CodeRequestMismatch  Code = "request_mismatch"
	CodeRequestSealed    Code = "request_sealed"
	CodeRequestExpired   Code = "request_expired"
	CodeSequenceGap      Code = "sequence_gap"
	CodeSequencePassed   Code = "sequence_passed"
	CodeRevisionMismatch Code = "revision_mismatch"
	CodeKeyNotFound      Code = "key_not_found"
	CodeLimitExceeded    Code = "limit_exceeded"
	CodeLockHeld         Code = "lock_held"
	CodeLockNotFound     Code = "lock_not_found"
	CodeLockChanged      Code = "lock_changed"
	CodeNotHolder        Code = "not_holder"
	CodeRestoreConflict  Code = "restore_conflict"
	CodeImageDamaged     Code = "image_damaged"
	CodeSchemaChanged    Code = "schema_changed"
	CodeUnauthenticated  Code = "unauthenticated"
	CodeForbidden        Code = "forbidden"
	CodeTokenNotYours    Code = "token_not_yours"
)

// Codes of errors that a node reports without asking the store.
const (
	CodeInvalidRequest     Code = "invalid_request"
	CodeRequestNotFound    Code = "request_not_found"
	CodeMemberNotFound     Code = "member_not_found"
	CodeRouteNotFound      Code = "route_not_found"
	CodeMethodNotAllowed   Code = "method_not_allowed"
	CodeClusterConflict    Code = "cluster_conflict"
	CodeCompacted          Code = "compacted"
	CodeRemovedFromCluster Code = "removed_from_cluster"
	CodeTooLarge           Code = "too_large"
	CodeImageNewer         Code = "image_newer"
	CodeUnsupportedMedia   Code = "unsupported_media"
	CodeWrongHost          Code = "wrong_host"
	CodeTooManyRequests    Code = "too_many_requests"
	CodeInternal           Code = "internal"
	CodeNoLeader           Code = "no_leader"
	CodeNotReady           Code = "not_ready"
	CodeOverloaded         Code = "overloaded"
	CodeSlowReader         Code = "slow_reader"
	CodeOutcomeUnknown     Code = "outcome_unknown"
	CodeStorageLow         Code = "storage_low"
	CodeSchemaInvalid      Code = "schema_invalid"
	CodeSchemaViolation    Code = "schema_violation"
)

// Rules is a set of rules that clients follow after a response with a code.
type Rules uint

// The rules. client/DESIGN.md gives their reasons.
const (
	TryLater     Rules = 1 << iota // another try may succeed, even at this node
	TryElsewhere                   // another try may succeed, but only at another node
	Electing                       // the first pauses are short, because most elections are
	Undecided                      // the store was not asked, so a proxy's earlier copy may have taken effect
	Conclusive                     // the refusal holds for every copy of the request, for good
	Recorded                       // it does if there is a request ID, under which the store records it
	NoSeal                         // a seal is of no use: the request is malformed, or its caller has no right
	EndsWait                       // an acquire that was queued no longer waits

	PlainRefusal Rules = 0 // it holds only for this copy, unless the request is sealed
)

// Has reports whether r has any of the rules in others.
func (r Rules) Has(others Rules) bool { return r&others != 0 }

// CodeInfo says what a code means in HTTP, on the command line, to clients and to people.
type CodeInfo struct {
	Code   Code
	Status int    // HTTP status
	Exit   int    // exit code of the command line
	Rules  Rules  // for retries and outcomes
	Title  string // a few words
	Text   string // what is wrong, what became of the request, and what to do
	Advice string // what to do on the command line, in at most 80 characters
}

// Codes returns all codes in order of status.
func Codes() []CodeInfo { return append([]CodeInfo(nil), codes...) }

// Lookup returns what code means, and whether it is known. An unknown code means the same as
// CodeInternal.
func Lookup(code Code) (CodeInfo, bool) {
	for _, info := range codes {
		if info.Code == code {
			return info, true
		}
	}
	info, _ := Lookup(CodeInternal)
	return info, false
}
