package fsm

// Code names a decision. Clients see codes in answers, metrics and the evidence log. Those of
// refusals are declared in httpapi/wire/codes.yaml, with their HTTP status, exit code and text.
type Code string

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
