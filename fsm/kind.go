package fsm

import "slices"

// Kind is the type of an operation. The numbers are in logs and snapshots, so a released number
// never gets another meaning.
type Kind uint8

// The kinds of operation.
const (
	KindPut          Kind = 1
	KindDelete       Kind = 2
	KindTxn          Kind = 3
	KindCheck        Kind = 4 // only inside a transaction
	KindAcquire      Kind = 5
	KindRenew        Kind = 6
	KindRelease      Kind = 7
	KindWithdraw     Kind = 8
	KindRevoke       Kind = 9
	KindRequire      Kind = 10
	KindTouch        Kind = 11
	KindReport       Kind = 12
	KindSeal         Kind = 13
	KindTick         Kind = 14
	KindConfigure    Kind = 15
	KindSetMember    Kind = 16
	KindRemoveMember Kind = 17
	KindFoundCluster Kind = 18
	KindStage        Kind = 19
	KindUnstage      Kind = 20
	KindRestore      Kind = 21
	KindAudit        Kind = 22
	KindChangeAccess Kind = 23
	KindExpire       Kind = 24
	KindRenewals     Kind = 25
	KindRaise        Kind = 26
	KindSetPresence  Kind = 27
	KindErase        Kind = 28
	KindSetPolicy    Kind = 29
	KindNoteUses     Kind = 30
	KindLogIn        Kind = 33
	KindKeepKeys     Kind = 34

	KindAdvanceTokens Kind = 35
	KindSignIn        Kind = 36
	KindSignOut       Kind = 37
	KindKeepRecords   Kind = 38
)

// effects say how other packages treat an operation.
type effects uint8

const (
	writes effects = 1 << iota // see Kind.Writes
	grows                      // see Grows
)

// Forwarding says whether the leader accepts an operation from another member.
type Forwarding uint8

// The rules for forwarding.
const (
	// Only the leader itself proposes the operation.
	NotForwarded Forwarding = iota
	// The store checks the caller's rights, or the member is trusted. It has checked a token or fetched
	// keys, it reports its own callers, or it removes an upload whose caller may have lost the right.
	Forwarded
	// The operation has no rights of its own, but the leader checks that its caller may restore.
	ForwardedIfMayRestore
)

// kinds has a row for each kind. The rows name no fields, so that one with a missing part doesn't
// compile.
var kinds = [...]struct {
	name       string    // in JSON and metrics
	empty      func() Op // for decoding
	replayed   Code      // of a resend after a success; empty if requests of this kind leave no such record
	effects    effects
	ring       int // keeps its events, except for refusals; RingRefusals if it has no others
	forwarding Forwarding
}{
	KindPut:          {"put", func() Op { return new(Put) }, Written, writes | grows, RingRefusals, Forwarded},
	KindDelete:       {"delete", func() Op { return new(Delete) }, Deleted, writes, RingRefusals, Forwarded},
	KindTxn:          {"txn", func() Op { return new(Txn) }, Committed, writes, RingRefusals, Forwarded},
	KindCheck:        {"check", func() Op { return new(Check) }, "", 0, RingRefusals, Forwarded},
	KindAcquire:      {"acquire", func() Op { return new(Acquire) }, Granted, grows, RingLocks, Forwarded},
	KindRenew:        {"renew", func() Op { return new(Renew) }, "", 0, RingRefusals, Forwarded},
	KindRelease:      {"release", func() Op { return new(Release) }, Released, 0, RingLocks, Forwarded},
	KindWithdraw:     {"withdraw", func() Op { return new(Withdraw) }, "", 0, RingLocks, NotForwarded},
	KindRevoke:       {"revoke", func() Op { return new(Revoke) }, Revoked, 0, RingAdministration, Forwarded},
	KindRequire:      {"require", func() Op { return new(Require) }, Required, 0, RingAdministration, Forwarded},
	KindTouch:        {"touch", func() Op { return new(Touch) }, Touched, writes, RingRefusals, Forwarded},
	KindReport:       {"report", func() Op { return new(Report) }, Reported, 0, RingRefusals, Forwarded},
	KindSeal:         {"seal", func() Op { return new(Seal) }, "", 0, RingRefusals, Forwarded},
	KindTick:         {"tick", func() Op { return new(Tick) }, "", 0, RingRefusals, NotForwarded},
	KindConfigure:    {"configure", func() Op { return new(Configure) }, "", 0, RingRefusals, NotForwarded},
	KindSetMember:    {"set_member", func() Op { return new(SetMember) }, "", 0, RingAdministration, NotForwarded},
	KindRemoveMember: {"remove_member", func() Op { return new(RemoveMember) }, "", 0, RingAdministration, NotForwarded},
	KindFoundCluster: {"found", func() Op { return new(FoundCluster) }, "", 0, RingAdministration, NotForwarded},
	KindStage:        {"stage", func() Op { return new(Stage) }, "", grows, RingRefusals, ForwardedIfMayRestore},
	KindUnstage:      {"unstage", func() Op { return new(Unstage) }, "", 0, RingRefusals, Forwarded},
	KindRestore:      {"restore", func() Op { return new(Restore) }, "", 0, RingAdministration, Forwarded},
	KindAudit:        {"audit", func() Op { return new(Audit) }, "", 0, RingRefusals, NotForwarded},
	KindChangeAccess: {"change_access", func() Op { return new(ChangeAccess) }, AccessChanged, 0, RingAdministration, Forwarded},
	KindExpire:       {"expire_credentials", func() Op { return new(ExpireCredentials) }, "", 0, RingAdministration, NotForwarded},
	KindRenewals:     {"renewals", func() Op { return new(Renewals) }, "", 0, RingRefusals, NotForwarded},
	KindRaise:        {"raise_level", func() Op { return new(Raise) }, "", 0, RingAdministration, NotForwarded},
	KindSetPresence:  {"set_presence", func() Op { return new(SetPresence) }, "", 0, RingRefusals, NotForwarded},
	KindErase:        {"erase", func() Op { return new(Erase) }, Erased, 0, RingAdministration, Forwarded},
	KindSetPolicy:    {"set_policy", func() Op { return new(SetPolicy) }, PolicySet, 0, RingAdministration, Forwarded},
	KindNoteUses:     {"note_uses", func() Op { return new(NoteUses) }, "", 0, RingRefusals, Forwarded},
	KindLogIn:        {"login", func() Op { return new(LogIn) }, "", 0, RingRefusals, Forwarded},
	KindKeepKeys:     {"keep_keys", func() Op { return new(KeepKeys) }, "", 0, RingRefusals, Forwarded},

	KindAdvanceTokens: {"advance_tokens", func() Op { return new(AdvanceTokens) }, "", 0, RingRefusals, NotForwarded},
	KindSignIn:        {"sign_in", func() Op { return new(SignIn) }, "", 0, RingRefusals, Forwarded},
	KindSignOut:       {"sign_out", func() Op { return new(SignOut) }, "", 0, RingRefusals, Forwarded},
	KindKeepRecords:   {"keep_records", func() Op { return new(KeepRecords) }, "", 0, RingRefusals, NotForwarded},
}

// String returns the name of the kind in JSON and metrics.
func (k Kind) String() string {
	if int(k) < len(kinds) {
		return kinds[k].name
	}
	return ""
}

// Writes reports whether operations of this kind change keys or fences under a fencing token. Only
// these can be late writes.
func (k Kind) Writes() bool { return int(k) < len(kinds) && kinds[k].effects&writes != 0 }

// Forwarding returns the rule for operations of this kind that another member sends to the leader.
func (k Kind) Forwarding() Forwarding {
	if int(k) < len(kinds) {
		return kinds[k].forwarding
	}
	return NotForwarded
}

// Grows reports whether op may need more space permanently. Operations that free space, and those
// that renew or release a lock, are never refused for lack of it. Nor are the records of canaries,
// which are small, and keep a failed write from spreading.
func Grows(op Op) bool {
	if txn, ok := op.(*Txn); ok {
		return slices.ContainsFunc(txn.Ops, Grows)
	}
	return kinds[op.Kind()].effects&grows != 0
}
