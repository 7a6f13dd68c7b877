package everyop

import "github.com/fencekv/fencekv/fsm"

// Scenarios returns the scenario of each operation that has one.
func Scenarios() []Scenario {
	return []Scenario{
		{fsm.KindPut, func(l Lock) []Step {
			return []Step{{
				Op:     &fsm.Put{Key: l.Key, Value: []byte("new"), Token: l.Token},
				Method: "PUT", Path: "/v1/kv/" + l.Key, Header: l.Header(), Body: "new",
			}}
		}},
		{fsm.KindDelete, func(l Lock) []Step {
			return []Step{
				{Op: &fsm.Delete{Key: l.Key}, Method: "DELETE", Path: "/v1/kv/" + l.Key, Refusal: fsm.TokenRequired},
				{Op: &fsm.Delete{Key: l.Key, Token: l.Token}, Method: "DELETE", Path: "/v1/kv/" + l.Key, Header: l.Header()},
			}
		}},
		{fsm.KindTxn, func(l Lock) []Step {
			return []Step{{
				Op: &fsm.Txn{Resource: l.Key, Tokens: []uint64{l.Token}, Ops: []fsm.Op{
					&fsm.Check{Key: l.Key + "-none", If: fsm.Condition{Absent: true}}, &fsm.Delete{Key: l.Key},
				}},
				Method: "POST", Path: "/v1/txn", Body: object{"resource": l.Key, "tokens": []uint64{l.Token}, "ops": []object{
					{"op": "check", "key": l.Key + "-none", "ifExists": false}, {"op": "delete", "key": l.Key},
				}},
			}}
		}},
		{fsm.KindSetPolicy, func(l Lock) []Step {
			retain := func(ms int64) Step {
				return Step{
					Op:     &fsm.SetPolicy{Prefix: l.Key + "/", RetentionMs: ms, MaxBytes: fsm.KeepSetting, MaxKeys: fsm.KeepSetting},
					Method: "PUT", Path: "/v1/policies/" + l.Key + "/", Body: object{"retentionMs": ms},
				}
			}
			return []Step{retain(3_600_000), retain(0)} // a store has room for only so many policies
		}},
		{fsm.KindSeal, func(l Lock) []Step {
			return []Step{{Op: &fsm.Seal{Scope: l.Key}, Method: "POST", Path: "/v1/seal/" + l.Key + "?id=lost"}}
		}},
		{fsm.KindAcquire, func(l Lock) []Step {
			step := acquire(l.Key, "rival", 1_000)
			step.Refusal = fsm.LockHeld
			return []Step{step}
		}},
		{fsm.KindRenew, func(l Lock) []Step {
			return []Step{{
				Op:     &fsm.Renew{Resource: l.Key, LeaseID: l.LeaseID},
				Method: "POST", Path: "/v1/renew/" + l.Key, Body: object{"leaseId": l.LeaseID},
			}}
		}},
		{fsm.KindRelease, func(l Lock) []Step {
			return []Step{{
				Op:     &fsm.Release{Resource: l.Key, LeaseID: l.LeaseID},
				Method: "POST", Path: "/v1/release/" + l.Key, Body: object{"leaseId": l.LeaseID},
			}}
		}},
		{fsm.KindRevoke, func(l Lock) []Step {
			return []Step{{Op: &fsm.Revoke{Resource: l.Key}, Method: "POST", Path: "/v1/revoke/" + l.Key}}
		}},
		{fsm.KindRequire, func(l Lock) []Step {
			return []Step{{Op: &fsm.Require{Resource: l.Key}, Method: "POST", Path: "/v1/require/" + l.Key}}
		}},
		{fsm.KindTouch, func(l Lock) []Step {
			return []Step{{Op: &fsm.Touch{Resource: l.Key, Token: l.Token}, Method: "POST", Path: "/v1/touch/" + l.Key, Header: l.Header()}}
		}},
		{fsm.KindReport, func(l Lock) []Step {
			return []Step{{
				Op:     &fsm.Report{Resource: l.Key, Point: "database", Token: l.Token},
				Method: "PUT", Path: "/v1/points/" + l.Key + "/database", Header: l.Header(),
			}}
		}},
		{fsm.KindKeepRecords, func(l Lock) []Step {
			keep := func(revision uint64) fsm.Op {
				return &fsm.KeepRecords{Records: []fsm.KeptRecord{{Key: "rollouts/" + l.Key + "/canary@records/1", Value: []byte("{}"), If: revision}}}
			}
			return []Step{{Op: keep(0)}, {Op: keep(1), Refusal: fsm.RevisionMismatch}}
		}},
		{fsm.KindTick, func(Lock) []Step { return []Step{{Op: &fsm.Tick{}}} }},
		{fsm.KindAudit, func(Lock) []Step { return []Step{{Op: &fsm.Audit{}}} }},
		{fsm.KindAdvanceTokens, func(l Lock) []Step { return []Step{{Op: &fsm.AdvanceTokens{Above: l.Token + 100}}} }},
	}
}
