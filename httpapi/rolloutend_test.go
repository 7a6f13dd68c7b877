package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a job that has lost its lock ends the rollout of another, or a take-over loses its own lock.
func TestRolloutEndsUnderCallersToken(t *testing.T) {
	for route, value := range map[string]string{"abort": "1", "accept": "2"} {
		t.Run(route, func(t *testing.T) {
			f := newFleetSite(t)
			f.token = f.acquire("app/web/", "ci").Token
			record := records.Record{StoredPhase: wire.PhaseBaking, Token: f.token, Previous: f.status().Revision, Keys: 2, Yields: true}
			f.txn(fmt.Sprintf(`{"op":"put","key":"app/web/rps","value":"2"},{"op":"put","key":%q,"value":%q}`, rollouts.RecordKey("app/web/"), record.Encode()))
			f.node.pass(11 * time.Second)
			next := f.acquire("app/web/", "next").Token

			path := "/v1/" + route + "/app/web/"
			under := func(token uint64) string { return fmt.Sprintf(`{"token":%d,"callerToken":%d}`, f.token, token) }
			f.do("POST", path, under(f.token)).fails(wire.CodeStaleOwner)
			f.do("POST", path, under(next), "Request-Id: first").is(200, wire.Applied)
			f.do("POST", path, under(next), "Request-Id: first").is(200, wire.Replayed)
			equal(t, "value", value, f.do("GET", "/v1/kv/app/web/rps", "").body)
			f.do("PUT", "/v1/kv/app/web/rps", "3", fmt.Sprint("Fence-Token: ", next)).is(200, wire.Applied)
		})
	}
}

// If this fails, a program that resends an abort or an accept is told that it has failed, or ends the wrong rollout.
func TestRolloutEndsOnce(t *testing.T) {
	for _, c := range []struct {
		route        string
		after        time.Duration // the pipeline's locks last for ten seconds
		phase, value string
	}{
		{"abort", 0, wire.PhaseRolledBack, "1"},
		{"abort", 11 * time.Second, wire.PhaseRolledBack, "1"},
		{"accept", 0, wire.PhaseDone, "2"},
		{"accept", 11 * time.Second, wire.PhaseDone, "2"},
	} {
		t.Run(fmt.Sprint(c.route, " after ", c.after), func(t *testing.T) {
			f := newFleetSite(t)
			f.token = f.acquire("app/web/", "ci").Token
			f.acquire(rollouts.PipelineLock("app/web/", f.token), "ci")
			record := records.Record{StoredPhase: wire.PhaseBaking, Token: f.token, Previous: f.status().Revision, Keys: 2, Yields: true}
			f.txn(fmt.Sprintf(`{"op":"put","key":"app/web/rps","value":"2"},{"op":"put","key":%q,"value":%q}`, rollouts.RecordKey("app/web/"), record.Encode()))
			f.node.pass(c.after)

			path, body := "/v1/"+c.route+"/app/web/", fmt.Sprintf(`{"token":%d,"holder":"kim"}`, f.token)
			f.do("POST", path, fmt.Sprintf(`{"token":%d}`, f.token+1)).fails(wire.CodeRevisionMismatch)
			f.do("POST", path, body, "Request-Id: first").is(200, wire.Applied)
			f.do("POST", path, body, "Request-Id: first").is(200, wire.Replayed)
			f.do("POST", path, body, "Request-Id: second").fails(wire.CodeRevisionMismatch)
			if c.route == "abort" || c.after > 0 {
				f.do("PUT", "/v1/kv/app/web/rps", "late", fmt.Sprint("Fence-Token: ", f.token)).fails(wire.CodeStaleOwner)
			}
			ended := f.status().Rollout
			equal(t, "phase, caller and value", []string{c.phase, "kim", c.value}, []string{ended.Phase, ended.EndedBy, f.do("GET", "/v1/kv/app/web/rps", "").body})
		})
	}
}
