package fsm

// Code names a decision. Clients see codes in answers, metrics and the evidence log. A table in
// httpapi/wire has the HTTP status, exit code and text of each.
type Code string

// Codes of refusals.
const (
	StaleOwner       Code = "stale_owner"
	TokenRequired    Code = "token_required"
	TokenNotIssued   Code = "token_not_issued"
	TokenRetired     Code = "token_retired"
	RequestMismatch  Code = "request_mismatch"
	RequestSealed    Code = "request_sealed"
	RequestExpired   Code = "request_expired"
	SequenceGap      Code = "sequence_gap"
	SequencePassed   Code = "sequence_passed"
	RevisionMismatch Code = "revision_mismatch"
	KeyNotFound      Code = "key_not_found"
	LimitExceeded    Code = "limit_exceeded"
	LockHeld         Code = "lock_held"
	LockNotFound     Code = "lock_not_found"
	LockChanged      Code = "lock_changed"
	NotHolder        Code = "not_holder"
	RestoreConflict  Code = "restore_conflict"
	ImageDamaged     Code = "image_damaged"
	SchemaChanged    Code = "schema_changed"
	Unauthenticated  Code = "unauthenticated"
	Forbidden        Code = "forbidden"
	TokenNotYours    Code = "token_not_yours"
)

// Codes of accepted commands, and of leases and waits that end.
const (
	Written   Code = "written"
	Deleted   Code = "deleted"
	Committed Code = "committed" // a transaction
	Granted   Code = "granted"
	Waiting   Code = "waiting"
	WaitOver  Code = "wait_over"
	Withdrawn Code = "withdrawn"
	Renewed   Code = "renewed"
	Released  Code = "released"
	Expired   Code = "expired"
	Revoked   Code = "revoked"
	Required  Code = "required"
	Erased    Code = "erased"
	PolicySet Code = "policy_set"
	Touched   Code = "touched"
	Reported  Code = "reported"
	Sealed    Code = "sealed"
	Staged    Code = "staged" // a part of an image
	Unstaged  Code = "unstaged"
	Restored  Code = "restored"
	Agrees    Code = "agrees" // at an audit: this replica has the same sum as most
	Differs   Code = "differs"
	Ticked    Code = "ticked"
	Recorded  Code = "recorded" // settings, members, the cluster's ID

	AccessChanged Code = "access_changed"
	BreakGlass    Code = "break_glass" // in the evidence log: administration over the admin socket
)

// RefusalCodes lists every code a refusal can carry.
func RefusalCodes() []Code {
	return []Code{
		StaleOwner, TokenRequired, TokenNotIssued, TokenRetired,
		RequestMismatch, RequestSealed, RequestExpired,
		SequenceGap, SequencePassed, RevisionMismatch, KeyNotFound,
		LimitExceeded, LockHeld, LockNotFound, LockChanged, NotHolder,
		RestoreConflict, ImageDamaged, SchemaChanged,
		Unauthenticated, Forbidden, TokenNotYours,
	}
}
