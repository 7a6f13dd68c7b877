package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a consumer fills the store past its team's quota, or a full quota stops reports or an abort.
func TestQuotaLimitsRollouts(t *testing.T) {
	f := newFleetSite(t)
	settings := f.node.state.Settings()
	settings.MaxSize = 1 << 20 // so new reports have 64 KiB
	f.node.do(t, &fsm.Configure{Settings: settings})
	f.rollOut()
	f.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxBytes: 1000})
	const junk = "/v1/kv/rollouts/app/web/@consumers/junk"
	put := func(bytes int) *answer { return f.do("PUT", junk, strings.Repeat("x", bytes)) }
	put(70_000).is(201, wire.Applied) // level 2 has no such rule
	f.do("DELETE", junk, "").is(200, wire.Applied)
	f.node.do(t, &fsm.Raise{Level: fsm.Level3})

	f.report("a", wire.ConsumerTrying, "app/web/")
	equal(t, "limit", fsm.LimitQuotaRolloutBytes, put(70_000).fails(wire.CodeLimitExceeded).Limit)
	put(1).is(201, wire.Applied)
	put(120_000).is(200, wire.Applied)
	put(140_000).fails(wire.CodeLimitExceeded)
	f.do("PUT", junk+"2", "1").fails(wire.CodeLimitExceeded)
	f.report("a", wire.ConsumerRefused, "app/web/")
	var turn *answer
	for i := range 20 {
		turn = f.do("POST", fmt.Sprint("/v1/acquire/rollouts/app/web/nginx/", i), `{"holder":"a","ttlMs":60000}`)
	}
	turn.fails(wire.CodeLimitExceeded)
	f.do("POST", wire.RouteAbort+"app/web/", fmt.Sprintf(`{"token":%d}`, f.token)).is(200, wire.Applied)

	recount := func() {
		t.Helper()
		counted := slices.Collect(f.node.state.Policies())[0].RolloutBytes
		equal(t, "in the metrics", true, strings.Contains(f.do("GET", "/metrics", "").body, fmt.Sprint(`rollout_bytes{prefix="app/"} `, counted)))
		f.node.do(t, &fsm.SetPolicy{Prefix: "app/"})
		f.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxBytes: 200_000})
		equal(t, "bytes", counted, slices.Collect(f.node.state.Policies())[0].RolloutBytes)
	}
	recount()
	f.report("b", wire.ConsumerHealthy, "app/web/") // the quota is larger now
	f.do("POST", "/v1/restore", f.do("GET", "/v1/backup", "").body).is(200, wire.Applied)
	recount()
}

// If this fails, a quota that is set on a large fleet counts some reports twice or never.
func TestRolloutsAreCountedInSteps(t *testing.T) {
	s := newSiteForUndo(t)
	const reports = "rollouts/app/@consumers/"
	txn := &fsm.Txn{Resource: reports}
	for i := range 12_000 {
		if txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprint(reports, i)}); len(txn.Ops) == fsm.MaxTxnOps {
			s.node.do(t, txn)
			txn = &fsm.Txn{Resource: reports}
		}
	}
	s.node.do(t, &fsm.SetPolicy{Prefix: "app/", MaxKeys: 1})
	equal(t, "sweeps", true, len(slices.Collect(s.node.state.Sweeps())) > 0)
	backup := s.do("GET", "/v1/backup", "").body
	for _, name := range []string{"9999", "0"} {
		s.node.do(t, &fsm.Delete{Key: reports + name})
		equal(t, "bytes", s.node.state.Counts().Bytes, slices.Collect(s.node.state.Policies())[0].RolloutBytes)
	}
	s.do("POST", "/v1/restore", backup).is(200, wire.Applied)
	equal(t, "bytes", s.node.state.Counts().Bytes, slices.Collect(s.node.state.Policies())[0].RolloutBytes)
}
