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

// kinds has the name of each kind in JSON and metrics, and makes its operation for decoding.
var kinds = [...]struct {
	name  string
	empty func() Op
}{
	KindPut:          {"put", func() Op { return new(Put) }},
	KindDelete:       {"delete", func() Op { return new(Delete) }},
	KindTxn:          {"txn", func() Op { return new(Txn) }},
	KindCheck:        {"check", func() Op { return new(Check) }},
	KindAcquire:      {"acquire", func() Op { return new(Acquire) }},
	KindRenew:        {"renew", func() Op { return new(Renew) }},
	KindRelease:      {"release", func() Op { return new(Release) }},
	KindWithdraw:     {"withdraw", func() Op { return new(Withdraw) }},
	KindRevoke:       {"revoke", func() Op { return new(Revoke) }},
	KindRequire:      {"require", func() Op { return new(Require) }},
	KindTouch:        {"touch", func() Op { return new(Touch) }},
	KindReport:       {"report", func() Op { return new(Report) }},
	KindSeal:         {"seal", func() Op { return new(Seal) }},
	KindTick:         {"tick", func() Op { return new(Tick) }},
	KindConfigure:    {"configure", func() Op { return new(Configure) }},
	KindSetMember:    {"set_member", func() Op { return new(SetMember) }},
	KindRemoveMember: {"remove_member", func() Op { return new(RemoveMember) }},
	KindFoundCluster: {"found", func() Op { return new(FoundCluster) }},
	KindStage:        {"stage", func() Op { return new(Stage) }},
	KindUnstage:      {"unstage", func() Op { return new(Unstage) }},
	KindRestore:      {"restore", func() Op { return new(Restore) }},
	KindAudit:        {"audit", func() Op { return new(Audit) }},
	KindChangeAccess: {"change_access", func() Op { return new(ChangeAccess) }},
	KindExpire:       {"expire_credentials", func() Op { return new(ExpireCredentials) }},
	KindRenewals:     {"renewals", func() Op { return new(Renewals) }},
	KindRaise:        {"raise_level", func() Op { return new(Raise) }},
	KindSetPresence:  {"set_presence", func() Op { return new(SetPresence) }},
}

// String returns the name of the kind in JSON and metrics.
func (k Kind) String() string {
	if int(k) < len(kinds) {
		return kinds[k].name
	}
	return ""
}
