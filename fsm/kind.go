package fsm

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
)

var kindNames = [...]string{
	KindPut: "put", KindDelete: "delete", KindTxn: "txn", KindCheck: "check", KindAcquire: "acquire",
	KindRenew: "renew", KindRelease: "release", KindWithdraw: "withdraw",
	KindRevoke: "revoke", KindRequire: "require", KindTouch: "touch", KindReport: "report",
	KindSeal: "seal", KindTick: "tick", KindConfigure: "configure",
	KindSetMember: "set_member", KindRemoveMember: "remove_member", KindFoundCluster: "found",
	KindStage: "stage", KindUnstage: "unstage", KindRestore: "restore", KindAudit: "audit",
	KindChangeAccess: "change_access", KindExpire: "expire_credentials", KindRenewals: "renewals",
	KindRaise: "raise_level", KindSetPresence: "set_presence",
}

// String returns the name of the kind in JSON and metrics.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return ""
}

// Kind returns KindPut.
func (*Put) Kind() Kind { return KindPut }

// Kind returns KindDelete.
func (*Delete) Kind() Kind { return KindDelete }

// Kind returns KindCheck.
func (*Check) Kind() Kind { return KindCheck }

// Kind returns KindTxn.
func (*Txn) Kind() Kind { return KindTxn }

// Kind returns KindAcquire.
func (*Acquire) Kind() Kind { return KindAcquire }

// Kind returns KindRenew.
func (*Renew) Kind() Kind { return KindRenew }

// Kind returns KindRenewals.
func (*Renewals) Kind() Kind { return KindRenewals }

// Kind returns KindRelease.
func (*Release) Kind() Kind { return KindRelease }

// Kind returns KindWithdraw.
func (*Withdraw) Kind() Kind { return KindWithdraw }

// Kind returns KindRevoke.
func (*Revoke) Kind() Kind { return KindRevoke }

// Kind returns KindRequire.
func (*Require) Kind() Kind { return KindRequire }

// Kind returns KindTouch.
func (*Touch) Kind() Kind { return KindTouch }

// Kind returns KindReport.
func (*Report) Kind() Kind { return KindReport }

// Kind returns KindSeal.
func (*Seal) Kind() Kind { return KindSeal }

// Kind returns KindTick.
func (*Tick) Kind() Kind { return KindTick }

// Kind returns KindConfigure.
func (*Configure) Kind() Kind { return KindConfigure }

// Kind returns KindSetMember.
func (*SetMember) Kind() Kind { return KindSetMember }

// Kind returns KindRemoveMember.
func (*RemoveMember) Kind() Kind { return KindRemoveMember }

// Kind returns KindFound.
func (*FoundCluster) Kind() Kind { return KindFoundCluster }

// Kind returns KindStage.
func (*Stage) Kind() Kind { return KindStage }

// Kind returns KindUnstage.
func (*Unstage) Kind() Kind { return KindUnstage }

// Kind returns KindRestore.
func (*Restore) Kind() Kind { return KindRestore }

// Kind returns KindAudit.
func (*Audit) Kind() Kind { return KindAudit }

// Kind returns KindChangeAccess.
func (*ChangeAccess) Kind() Kind { return KindChangeAccess }

// Kind returns KindExpire.
func (*ExpireCredentials) Kind() Kind { return KindExpire }
