package fsm_test

import (
	"cmp"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// Each operation has one entry here. Write it from the docs. Never take a rule or a right from package fsm,
// or the model is no second opinion.
func init() { // an initializer can't do it, because the rules read the table
	defineKeys()
	defineLocks()
	defineAccess()
	defineCluster()
}

func defineKeys() {
	define(facts[*fsm.Put]{
		samples: []*fsm.Put{
			{Key: "a", Value: []byte("v"), Token: 1, Sequence: 1},
			{Key: "a", Value: []byte("v"), Schema: 7},
			{Key: "a/b", Value: []byte("1"), ValueKind: "string/1"},
		},
		draws: []draw{drawWrites, drawWrites, drawWrites, drawKinds, drawKinds},
		scope: func(op *fsm.Put) string { return op.Key },
		right: fsm.RightWrite, code: fsm.Written, enforces: withWrite,
		write: func(op *fsm.Put) change {
			return change{put: op, key: op.Key, want: op.If, token: op.Token, sequence: op.Sequence}
		},
	})
	define(facts[*fsm.Delete]{
		samples: []*fsm.Delete{{Key: "a"}, {Key: "a", Token: 1, Sequence: 2}},
		scope:   func(op *fsm.Delete) string { return op.Key },
		right:   fsm.RightWrite, code: fsm.Deleted, enforces: withWrite,
		write: func(op *fsm.Delete) change {
			return change{key: op.Key, want: op.If, token: op.Token, sequence: op.Sequence}
		},
	})
	define(facts[*fsm.Txn]{
		samples: []*fsm.Txn{
			{Resource: "a", Tokens: []uint64{1}, Ops: []fsm.Op{&fsm.Put{Key: "a"}, &fsm.Check{Key: "b"}}},
			{Resource: "a", Ops: []fsm.Op{&fsm.Put{Key: "a", Schema: 7}, &fsm.Put{Key: "b"}}},
			{Resource: "a", Ops: []fsm.Op{&fsm.Put{Key: "a"}}, Unchanged: []fsm.Unchanged{{Prefix: "b/", Since: 7}}},
			{Resource: "a/", Ops: []fsm.Op{&fsm.Put{Key: "a/b"}}, Unchanged: []fsm.Unchanged{{Prefix: "a/", Since: 7}}, Rollback: true},
			{
				Resource: "a/", Ops: []fsm.Op{&fsm.Put{Key: "a/b", ValueKind: "string"}, &fsm.Put{Key: "a/c"}},
				Unchanged: []fsm.Unchanged{{Prefix: "a/", IgnoreLeased: true}},
			},
		},
		draws: []draw{drawRollback, drawRollback},
		scope: func(op *fsm.Txn) string { return op.Resource },
		needs: func(op *fsm.Txn, r fsm.Request) (all []fsm.Need) {
			for _, one := range op.Ops {
				all = append(all, factsOf(one).needs(one, r)...)
			}
			for _, u := range op.Unchanged {
				all = append(all, fsm.Need{Right: fsm.RightRead, Key: u.Prefix})
			}
			return append(all, fsm.Need{Right: fsm.RightWrite, Key: op.Resource})
		},
		code: fsm.Committed, enforces: withWrite, rule: (*model).txn,
	})
	define(facts[*fsm.Check]{ // its rule is a part of that of Txn
		samples: []*fsm.Check{{Key: "a", If: fsm.Condition{Exists: true}}},
		needs: func(op *fsm.Check, _ fsm.Request) []fsm.Need {
			return []fsm.Need{{Right: fsm.RightRead, Key: op.Key}}
		},
	})
	define(facts[*fsm.Erase]{
		samples: []*fsm.Erase{{Key: "a"}},
		draws:   []draw{drawErase},
		scope:   func(op *fsm.Erase) string { return op.Key },
		right:   fsm.RightAdmin, code: fsm.Erased, event: fsm.Erased, rule: (*model).erase,
	})
	define(facts[*fsm.SetPolicy]{
		samples: []*fsm.SetPolicy{{Prefix: "a/", RetentionMs: 1000, MaxBytes: fsm.KeepSetting, MaxKeys: 3}},
		draws:   []draw{drawPolicy, drawPolicy, drawPolicy},
		scope:   func(op *fsm.SetPolicy) string { return op.Prefix },
		needs: func(op *fsm.SetPolicy, _ fsm.Request) (all []fsm.Need) {
			if op.MaxBytes != fsm.KeepSetting || op.MaxKeys != fsm.KeepSetting {
				all = append(all, fsm.Need{Right: fsm.RightAdmin, Key: folderOf(strings.TrimSuffix(op.Prefix, "/"))})
			}
			return append(all, fsm.Need{Right: fsm.RightAdmin, Key: op.Prefix})
		},
		code: fsm.PolicySet, event: fsm.PolicySet, rule: (*model).setPolicy,
	})
	define(facts[*fsm.KeepRecords]{
		samples:   []*fsm.KeepRecords{{Records: []fsm.KeptRecord{{Key: canaryRecord, Value: []byte("{}"), If: 7}, {Key: recordsFolder + "2"}}}},
		draws:     []draw{drawCanaryRecord, drawCanaryRecord},
		byCluster: true, rule: (*model).keepRecords,
	})
	define(facts[*fsm.Seal]{
		samples: []*fsm.Seal{{Scope: "a"}},
		scope:   func(op *fsm.Seal) string { return op.Scope },
		right:   fsm.RightWrite | fsm.RightLock | fsm.RightAdmin, code: fsm.Sealed, event: fsm.Sealed, rule: (*model).seal,
	})
}

func defineLocks() {
	define(facts[*fsm.Acquire]{
		samples: []*fsm.Acquire{
			{Resource: "a", Holder: "h", LeaseID: "l", TTLMs: 1000, WaitMs: 1},
			{Resource: "a", Holder: "h", LeaseID: "l", TTLMs: 1000, Delegates: []string{"d"}},
			{Resource: "a/", Holder: "h", LeaseID: "l", TTLMs: 1000, Slots: 2},
			{Resource: "a", Holder: "h", LeaseID: "l", TTLMs: 1000, Replace: true, Put: &fsm.Put{Key: "a", Value: []byte("v"), Schema: 7}},
		},
		draws: []draw{drawTTL, drawTTL, drawTTL, drawLifetime, drawLifetime, drawLifetime, drawStandby, drawSlots, drawLasting, drawReport},
		scope: func(op *fsm.Acquire) string { return op.Resource },
		needs: func(op *fsm.Acquire, _ fsm.Request) []fsm.Need {
			all := []fsm.Need{{Right: fsm.RightLock, Key: op.Resource}}
			if op.Put != nil {
				if all = append(all, fsm.Need{Right: fsm.RightWrite, Key: op.Put.Key}); op.Slots > 0 {
					all[1].Key = op.Resource
				}
			}
			return all
		},
		code: fsm.Granted, event: fsm.Granted, rule: (*model).acquire,
	})
	define(facts[*fsm.Renew]{
		samples: []*fsm.Renew{{Resource: "a", LeaseID: "l"}},
		scope:   func(op *fsm.Renew) string { return op.Resource },
		right:   fsm.RightLock, rule: (*model).renew,
	})
	define(facts[*fsm.Renewals]{ // model.apply takes it apart
		samples: []*fsm.Renewals{{Each: []fsm.Renewal{
			renewalOf(fsm.Request{ID: "1", Author: "a"}, fsm.Renew{Resource: "a", LeaseID: "l"}),
			renewalOf(fsm.Request{ID: "2"}, fsm.Renew{Resource: "b", LeaseID: "m", TTLMs: 1000}),
		}}},
		byCluster: true,
	})
	define(facts[*fsm.Release]{
		samples: []*fsm.Release{{Resource: "a", LeaseID: "l"}},
		scope:   func(op *fsm.Release) string { return op.Resource },
		right:   fsm.RightLock, code: fsm.Released, event: fsm.Released, rule: (*model).release,
	})
	define(facts[*fsm.Withdraw]{
		samples:   []*fsm.Withdraw{{Resource: "a"}},
		scope:     func(op *fsm.Withdraw) string { return op.Resource },
		byCluster: true, rule: (*model).withdraw,
	})
	define(facts[*fsm.Revoke]{
		samples: []*fsm.Revoke{{Resource: "a"}, {Resource: "a", Token: 1, HasToken: true}},
		scope:   func(op *fsm.Revoke) string { return op.Resource },
		right:   fsm.RightAdmin, code: fsm.Revoked, event: fsm.Revoked, rule: (*model).revoke,
	})
	define(facts[*fsm.Require]{
		samples: []*fsm.Require{{Resource: "a"}},
		scope:   func(op *fsm.Require) string { return op.Resource },
		right:   fsm.RightAdmin, code: fsm.Required, event: fsm.Required, rule: (*model).require,
	})
	define(facts[*fsm.Touch]{
		samples: []*fsm.Touch{{Resource: "a", Token: 1}},
		scope:   func(op *fsm.Touch) string { return op.Resource },
		right:   fsm.RightLock, code: fsm.Touched, enforces: withoutWrite, rule: (*model).touch,
	})
	define(facts[*fsm.Report]{
		samples: []*fsm.Report{{Resource: "a", Point: "p", Token: 1}},
		scope:   func(op *fsm.Report) string { return op.Resource },
		right:   fsm.RightLock, code: fsm.Reported, rule: (*model).report,
	})
	define(facts[*fsm.SetPresence]{
		samples:   []*fsm.SetPresence{{Waits: []fsm.Wait{{Resource: "a", RequestID: "r"}, {Resource: "b/", RequestID: "s"}}, Present: true}},
		draws:     []draw{drawAbsence, drawAbsence},
		byCluster: true, rule: always((*model).setPresence),
	})
	define(facts[*fsm.AdvanceTokens]{
		samples:   []*fsm.AdvanceTokens{{Above: 7}},
		byCluster: true,
		rule:      always(func(m *model, op *fsm.AdvanceTokens) { m.header.Token = max(m.header.Token, op.Above) }),
	})
}

func defineAccess() {
	define(facts[*fsm.ChangeAccess]{
		samples: []*fsm.ChangeAccess{
			{
				If: 1, Control: fsm.SwitchOn, RemovePrincipals: []string{"p"}, RemoveCredentials: []string{"c"},
				Principals: []fsm.Principal{{
					Name: "q", Grants: []fsm.Grant{{Prefix: "a/", Rights: fsm.RightRead}}, Subjects: []string{"spiffe://q"}, Since: 1,
					Limits: fsm.PrincipalLimits{Locks: 1},
				}},
				Credentials: []fsm.Credential{{ID: "d", Principal: "q", Sum: [32]byte{1}, Expires: 1}, {ID: "e", Join: "n4"}},
			},
			{RemoveIssuers: []string{"old"}, Issuers: []fsm.Issuer{ci}},
			{Issuers: []fsm.Issuer{ci, {Name: "long", URL: "u", Audience: "a", MaxTTLMs: 7}}},
			{Issuers: []fsm.Issuer{ci, company}},
		},
		scope: func(*fsm.ChangeAccess) string { return "_access" },
		needs: func(*fsm.ChangeAccess, fsm.Request) []fsm.Need { return []fsm.Need{{Right: fsm.RightAccess}} },
		code:  fsm.AccessChanged, rule: (*model).changeAccess,
	})
	login := fsm.Login{Credential: fsm.Credential{ID: "l", Principal: "q", Expires: 1}, Issuer: "ci", Subject: "s"}
	define(facts[*fsm.LogIn]{
		samples:   []*fsm.LogIn{{Login: login, TTLMs: 7}, {Login: login, IssuerSum: [32]byte{1}}},
		draws:     []draw{drawLogin},
		byCluster: true, refusesStrangers: true, forwarding: fsm.Forwarded, rule: unlessRefused((*model).logIn),
	})
	define(facts[*fsm.SignIn]{
		samples:   []*fsm.SignIn{signIn(&company, "s", "lee", 1, "db", "ops"), withoutClaim(signIn(&company, "s", "kim", 1))},
		draws:     []draw{drawSignIn, drawSignIn},
		byCluster: true, refusesStrangers: true, forwarding: fsm.Forwarded, rule: unlessRefused((*model).signIn),
	})
	define(facts[*fsm.SignOut]{
		samples:   []*fsm.SignOut{{ID: "s", Sum: [32]byte{1}}},
		draws:     []draw{drawSignOut},
		byCluster: true, forwarding: fsm.Forwarded, rule: unlessRefused((*model).signOut),
	})
	define(facts[*fsm.KeepKeys]{
		samples:   []*fsm.KeepKeys{{Issuer: "ci", Sum: [32]byte{1}, Before: [32]byte{2}, Keys: "k"}},
		byCluster: true, forwarding: fsm.Forwarded, rule: always((*model).keepKeys),
	})
	define(facts[*fsm.NoteUses]{
		samples:   []*fsm.NoteUses{{Uses: []fsm.Use{{Principal: "q", ID: "d"}, {Principal: "q", ID: "1f", Issued: 1, Expires: 2}}}},
		byCluster: true, forwarding: fsm.Forwarded, rule: always((*model).noteUses),
	})
	define(facts[*fsm.ExpireCredentials]{
		samples:   []*fsm.ExpireCredentials{{ByMs: 1}},
		byCluster: true, rule: always((*model).expireCredentials),
	})
}

func defineCluster() {
	define(facts[*fsm.Tick]{samples: []*fsm.Tick{{}}, byCluster: true, rule: (*model).tick})
	define(facts[*fsm.Configure]{
		samples:   []*fsm.Configure{{Settings: fsm.DefaultSettings()}},
		byCluster: true, rule: always((*model).configure),
	})
	define(facts[*fsm.FoundCluster]{
		samples:   []*fsm.FoundCluster{{ClusterID: "c", Above: 7, MaxSize: 9}},
		byCluster: true,
		rule:      always(func(m *model, op *fsm.FoundCluster) { m.header.ClusterID = cmp.Or(m.header.ClusterID, op.ClusterID) }),
	})
	define(facts[*fsm.SetMember]{
		samples: []*fsm.SetMember{{Member: fsm.Member{Name: "n1"}, JoinSecret: "s"}},
		needs: func(_ *fsm.SetMember, r fsm.Request) []fsm.Need {
			if r.Author == "" && r.Credential == "" {
				return nil
			}
			return []fsm.Need{{Right: fsm.RightMembers}}
		},
		byCluster: true, refusesStrangers: true, rule: always((*model).setMember),
	})
	define(facts[*fsm.RemoveMember]{
		samples: []*fsm.RemoveMember{{Name: "n1"}},
		right:   fsm.RightMembers, byCluster: true, refusesStrangers: true, rule: always((*model).removeMember),
	})
	define(facts[*fsm.Raise]{
		samples:   []*fsm.Raise{{Level: fsm.Level2}},
		draws:     []draw{drawDuty},
		byCluster: true, refusesStrangers: true, rule: unlessRefused((*model).raiseLevel),
	})
	define(facts[*fsm.Audit]{samples: []*fsm.Audit{{Index: 7, Sum: [32]byte{1}}}, byCluster: true, rule: (*model).audit})
	define(facts[*fsm.Stage]{
		samples:   []*fsm.Stage{{Upload: "u", Number: 1, Data: []byte("d")}},
		byCluster: true, forwarding: fsm.ForwardedIfMayRestore, rule: (*model).stage,
	})
	define(facts[*fsm.Unstage]{
		samples:   []*fsm.Unstage{{Upload: "u"}},
		draws:     []draw{drawUpload},
		byCluster: true, forwarding: fsm.Forwarded,
		rule: func(m *model, _ *fsm.Command, op *fsm.Unstage) fsm.Decision {
			m.unstage(op.Upload)
			return m.applied(fsm.Unstaged)
		},
	})
	define(facts[*fsm.Restore]{
		samples: []*fsm.Restore{{Upload: "u", Parts: 2, Least: 9}},
		draws:   []draw{drawRestore},
		right:   fsm.RightRestore, event: fsm.Restored, rule: (*model).restore,
	})
}
