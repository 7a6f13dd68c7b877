package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// fleetSite plays the consumers and the pipeline of app/web/.
type fleetSite struct {
	*site
	headers   []string
	consumers map[string]wire.Granted // by name
	token     uint64                  // of the pipeline
}

func newFleetSite(t *testing.T) *fleetSite {
	f := &fleetSite{site: newSiteAtLevel2(t), consumers: map[string]wire.Granted{}}
	for _, key := range []string{"app/web/rps", "app/web/db/host", "app/other/x", "shared/x"} {
		f.do("PUT", "/v1/kv/"+key, "1").is(201, wire.Applied)
	}
	return f
}

func (f *fleetSite) status() wire.RolloutStatus {
	f.t.Helper()
	return decode[wire.RolloutStatus](f.do("GET", "/v1/rollouts/app/web/", "", f.headers...).is(200, ""))
}

// report lets a consumer report on the newest revision. Its lease lasts for a minute.
func (f *fleetSite) report(name, state string, prefixes ...string) {
	f.t.Helper()
	newest, _ := f.node.Stale()
	value, _ := json.Marshal(wire.ConsumerReport{Name: name, Prefixes: prefixes, State: state, Revision: newest.Revision(), Reason: "why\x1b[2J"})
	if lease, known := f.consumers[name]; known {
		f.do("PUT", "/v1/kv/"+lease.Resource, string(value), append([]string{fmt.Sprint("Fence-Token: ", lease.Token)}, f.headers...)...).is(200, wire.Applied)
		return
	}
	key := wire.RolloutPrefix + prefixes[len(prefixes)-1] + wire.ConsumerInfix + name
	body := fmt.Sprintf(`{"holder":%q,"ttlMs":60000,"value":%q}`, name, value)
	f.consumers[name] = decode[wire.Granted](f.do("POST", "/v1/acquire/"+key, body, f.headers...).is(201, wire.Applied))
}

func (f *fleetSite) die(name string) {
	f.t.Helper()
	lease := f.consumers[name]
	f.do("POST", "/v1/release/"+lease.Resource, `{"leaseId":"`+lease.LeaseID+`"}`).is(200, wire.Applied)
}

// rollOut changes app/web/rps as a pipeline does. Its locks last for ten seconds.
func (f *fleetSite) rollOut() {
	f.t.Helper()
	f.token = f.acquire("app/", "ci").Token
	f.acquire(rollouts.PipelineLock("app/web/", f.token), "ci")
	record := records.Record{StoredPhase: wire.PhaseRolling, Holder: "ci", Token: f.token, Changes: 1, Keys: 2}
	f.txn(fmt.Sprintf(`{"op":"put","key":"app/web/rps","value":"2"},{"op":"put","key":%q,"value":%q}`, rollouts.RecordKey("app/web/"), record.Encode()))
}

func (f *fleetSite) txn(ops string) {
	f.t.Helper()
	f.do("POST", "/v1/txn", fmt.Sprintf(`{"resource":"app/web/","tokens":[%d],"ops":[%s]}`, f.token, ops)).is(200, wire.Applied)
}

func (f *fleetSite) shows(want string) {
	f.t.Helper()
	s := f.status()
	got := s.State + ":"
	for _, c := range s.Consumers {
		got += " " + c.Name + "=" + c.State
	}
	equal(f.t, "status", want, got)
}

// If this fails, a rollout waits for a consumer that will never see it, or ends before one has.
func TestRolloutWaitsForItsConsumers(t *testing.T) {
	f := newFleetSite(t)
	f.shows("unwatched:")
	f.report("child", "healthy", "app/web/db/")
	f.report("layers", "healthy", "app/web/", "shared/")
	f.report("other", "refused", "app/other/")
	f.report("parent", "healthy", "app/")
	f.report("sick-child", "refused", "app/web/db/")
	f.shows("refused: sick-child=refused child=healthy layers=healthy parent=healthy")
	f.rollOut()
	f.shows("refused: sick-child=refused layers=waiting parent=waiting child=healthy")
	counts := decode[wire.RolloutStatus](f.do("GET", "/v1/rollouts/app/web/", "").is(200, "")).Counts
	equal(t, "failures that the rollout is not to blame for", 1, counts.Unrelated)
	f.report("sick-child", "healthy", "app/web/db/")
	f.report("layers", "trying", "app/web/", "shared/")
	f.report("parent", "healthy", "app/")
	f.txn(`{"op":"put","key":"app/other/x","value":"2"}`)
	f.shows("rolling: layers=trying child=healthy parent=healthy sick-child=healthy")
	f.report("layers", "healthy", "app/web/", "shared/")
	f.shows("healthy: child=healthy layers=healthy parent=healthy sick-child=healthy")

	f.txn(`{"op":"put","key":"app/web/new","value":"1"}`)
	f.report("parent", "healthy", "app/")
	f.txn(`{"op":"delete","key":"app/web/new"}`)
	f.shows("rolling: parent=waiting child=healthy layers=healthy sick-child=healthy")

	first := decode[wire.RolloutStatus](f.do("GET", "/v1/rollouts/app/web/?limit=1", "").is(200, ""))
	equal(t, "consumers within the limit", 1, len(first.Consumers))
	first.Counts.Lagging = 0 // the wall clock of this node is far behind
	equal(t, "counts", wire.ConsumerCounts{Healthy: 3, Waiting: 1}, first.Counts)
	f.do("GET", "/v1/rollouts/app/web", "").fails(wire.CodeInvalidRequest)
}

// If this fails, a change that kills its consumers succeeds, or one is undone because a machine was
// switched off.
func TestRolloutCountsDeaths(t *testing.T) {
	f := newFleetSite(t)
	for _, name := range []string{"before", "crashes", "early", "stops"} {
		f.report(name, "healthy", "app/web/")
	}
	f.die("before")
	f.rollOut()
	f.die("early")
	f.report("stops", "healthy", "app/web/")
	stops := f.consumers["stops"]
	f.do("DELETE", "/v1/kv/"+stops.Resource, "", fmt.Sprint("Fence-Token: ", stops.Token), "Change-Reason: "+wire.ConsumerStopped).is(200, wire.Applied)
	f.die("stops")
	f.report("crashes", "healthy", "app/web/")
	f.shows("healthy: early=gone crashes=healthy")
	f.die("crashes")
	f.report("new", "trying", "app/web/")
	f.die("new")
	f.shows("refused: crashes=lost new=lost early=gone")
}

// If this fails, nobody hears of a dead pipeline, or its alert never ends.
func TestStuckRollout(t *testing.T) {
	f := newFleetSite(t)
	hasPhase := func(want string, stuck int) {
		t.Helper()
		equal(t, "phase", want, f.status().Rollout.Phase)
		equal(t, "phase in the list", want, decode[wire.Rollouts](f.do("GET", "/v1/rollouts", "").is(200, "")).Rollouts[0].Phase)
		if line := fmt.Sprintf("\nfencekv_rollouts_stuck %d\n", stuck); !strings.Contains(f.do("GET", "/metrics", "").body, line) {
			t.Errorf("the metrics lack %q", line)
		}
	}
	f.rollOut()
	hasPhase(wire.PhaseRolling, 0)
	f.node.pass(11 * time.Second)
	hasPhase(wire.PhaseStuck, 1)
	f.shows("stuck:")
	f.token = f.acquire("app/web/", "on call").Token
	hasPhase(wire.PhaseStuck, 1)
	f.txn(`{"op":"delete","key":"app/web/db/host"}`)
	hasPhase(wire.PhaseSuperseded, 0)
	f.node.pass(48 * time.Hour) // the store forgets the delete
	hasPhase(wire.PhaseSuperseded, 0)
}

// If this fails, a team can undo the rollouts of another one, or read its reasons.
func TestRolloutKeepsToRights(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
		{Name: "bill", Grants: []fsm.Grant{{Prefix: "rollouts/app/bill/", Rights: fsm.RightWrite | fsm.RightLock}}},
	}})
	f := &fleetSite{site: g.site, consumers: map[string]wire.Granted{}, headers: []string{g.bearer("bill")}}
	f.report("stranger", "refused", "app/web/", "app/bill/")
	f.headers = []string{g.bearer("ops")}
	f.report("reader", "refused", "app/web/", "app/bill/")
	f.shows("refused: reader=refused")
	equal(t, "reason for ops", "why [2J", f.status().Consumers[0].Reason)
	f.headers = []string{g.bearer("web")}
	equal(t, "reason for web", "", f.status().Consumers[0].Reason)

	record := records.Record{StoredPhase: wire.PhaseRolledBack, Failure: "hidden"}
	for _, prefix := range []string{"app/web/", "app/bill/"} {
		g.as("ops", "PUT", "/v1/kv/"+rollouts.RecordKey(prefix), string(record.Encode())).is(201, wire.Applied)
	}
	listed := decode[wire.Rollouts](g.as("web", "GET", "/v1/rollouts", "").is(200, "")).Rollouts
	equal(t, "rollouts for web", 1, len(listed))
	equal(t, "failures for web", "", listed[0].Failure+f.status().Rollout.Failure)
}

// BenchmarkRolloutStatus measures one poll of a pipeline with 1,000 consumers and 4,000 keys.
func BenchmarkRolloutStatus(b *testing.B) {
	node := newFakeNode("n1", "")
	apply := func(op fsm.Op) { node.apply(fsm.NewCommand(fsm.Request{ID: fmt.Sprintf("%p", op)}, op)) }
	apply(&fsm.Raise{Level: fsm.Level2})
	for i := range 4000 {
		apply(&fsm.Put{Key: fmt.Sprint("app/web/", i), Value: []byte("1")})
	}
	for i := range 1000 {
		key := fmt.Sprint(wire.RolloutPrefix, "app/web/", wire.ConsumerInfix, i)
		value, _ := json.Marshal(wire.ConsumerReport{Name: fmt.Sprint("web-", i), Prefixes: []string{"app/web/"}, State: "healthy", Revision: 1})
		apply(&fsm.Acquire{Resource: key, Holder: "web", LeaseID: key, TTLMs: 60000, Put: &fsm.Put{Key: key, Value: value}})
	}
	state, _ := node.Stale()
	for b.Loop() {
		if s := rollouts.Collect(state).Status("app/web/", func(string) bool { return true }); len(s.Consumers) != 1000 {
			b.Fatalf("%d consumers", len(s.Consumers))
		}
	}
}

// If this fails, a consumer without a credential leaves the count when any other service starts.
func TestOnlyItsServiceReplacesAConsumer(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level3})
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
		{Name: "web", Grants: []fsm.Grant{{Prefix: "app/web/", Rights: fsm.RightRead | fsm.RightRollout}}},
	}})
	start := func(principal, name string, startedMs int64) {
		value, _ := json.Marshal(wire.ConsumerReport{Name: name, Prefixes: []string{"app/web/"}, State: "healthy", StartedMs: startedMs})
		body := fmt.Sprintf(`{"holder":%q,"ttlMs":10000,"value":%q}`, name, value)
		g.as(principal, "POST", "/v1/acquire/rollouts/app/web/@consumers/"+name, body).is(201, wire.Applied)
	}
	f := &fleetSite{site: g.site, headers: []string{g.bearer("ops")}}
	start("web", "old", 1)
	g.node.pass(time.Minute)
	later := time.Now().Add(time.Hour).UnixMilli()
	start("ops", "other", later)
	f.shows("healthy: old=dropped other=healthy")
	start("web", "new", later)
	f.shows("healthy: new=healthy other=healthy")
}

// If this fails, the advice tells a team about a rollout whose prefix it may not read.
func TestAdviceKeepsToRights(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	f := &fleetSite{site: g.site, consumers: map[string]wire.Granted{}, headers: []string{g.bearer("ops")}}
	g.as("ops", "PUT", "/v1/kv/app/web/rps", "1").is(201, wire.Applied)
	previous := f.status().Revision
	f.report("web-1", "healthy", "app/web/")

	lock := decode[wire.Granted](g.as("ops", "POST", "/v1/acquire/app/", `{"holder":"ci","ttlMs":10000}`).is(201, wire.Applied))
	record := records.Record{StoredPhase: wire.PhaseRolling, Holder: "ci", Token: lock.Token, Previous: previous, Changes: 1, Keys: 1}
	g.as("ops", "POST", "/v1/txn", fmt.Sprintf(
		`{"resource":"app/","tokens":[%d],"ops":[{"op":"put","key":"app/web/rps","value":"2"},{"op":"put","key":%q,"value":%q}]}`,
		lock.Token, rollouts.RecordKey("app/"), record.Encode())).is(200, wire.Applied)
	f.report("web-1", "refused", "app/web/")
	f.node.pass(11 * time.Second)

	actions := func(list []wire.Advice) (text string) {
		for _, a := range list {
			if a.Cause != 0 && a.Action != "" {
				text += a.Action + " " + a.Prefix + ";"
			}
		}
		return text
	}
	// Only the status of app/ shows that the rollout has no stages, so that an accept would spread nothing.
	for who, want := range map[string]string{"ops": "abort app/;accept app/;", "web": "abort app/;"} {
		f.headers = []string{g.bearer(who)}
		equal(t, "actions for "+who, want, actions(f.status().Advice))
		equal(t, "actions in the list for "+who, want, actions(decode[wire.Rollouts](g.as(who, "GET", "/v1/rollouts", "").is(200, "")).Advice))
	}
}
