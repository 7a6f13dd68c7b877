//go:build linux

package fault

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// young is a cluster from its founding at level 1 until after its upgrade. It is for the operations that a
// cluster has only once, only at level 1, or only under a leader that lasts, and for those whose result the
// writes of workers would hide.
type young struct {
	*run
	seen []fsm.Kind
}

// growUp takes a young cluster through its steps, and returns the operations whose results it has checked.
func growUp(t *testing.T) []fsm.Kind {
	y := &young{run: newRun(t, harness.StartProtectedApart(t, 3, harness.Steady), "young")}
	y.faults = append(faults(), proxyFaults()...)
	y.startAtLevel1()
	y.step(fsm.KindFoundCluster, y.checkFounding)
	y.step(fsm.KindTick, y.letLeasesExpire)
	y.withLastingLeader(func() {
		y.step(fsm.KindUnstage, y.abandonRestore)
		y.step(fsm.KindWithdraw, func() { y.hangUp("withdrawn") })
		y.step(fsm.KindExpire, y.letCredentialExpire)
		y.step(fsm.KindAudit, y.awaitAudit)
	})

	var workers sync.WaitGroup
	defer y.checkLogs()
	defer workers.Wait()
	defer y.ended.Store(true)
	y.startTeams(&workers)
	y.step(fsm.KindRaise, y.finalize)
	y.withLastingLeader(func() {
		y.step(fsm.KindSetPresence, func() { y.hangUp("absent") })
		y.step(fsm.KindKeepRecords, y.awaitCanaryRecord)
	})
	restarted := y.restartAll(func(*harness.Node) {})
	y.step(fsm.KindAdvanceTokens, func() { y.checkTokenAfter(restarted, "advanced") })
	return y.seen
}

// step causes faults from before the start of task until its end. The task must bring an operation about,
// and check its result.
func (y *young) step(kind fsm.Kind, task func()) {
	var done atomic.Bool
	start := sync.OnceFunc(func() {
		go func() {
			defer done.Store(true)
			task()
		}()
	})
	begin, before := time.Now(), len(y.past)
	y.attack(func() bool {
		if slices.ContainsFunc(y.active, func(a *active) bool { return a.end != nil }) {
			start()
		}
		return !done.Load()
	})
	y.t.Logf("%-30s %4d faults in %s", kind, len(y.past)-before, time.Since(begin).Round(time.Second))
	if y.t.Failed() {
		y.t.FailNow()
	}
	y.seen = append(y.seen, kind)
}

// withLastingLeader spares a majority during steps. A leader does some of its duties only after a minute.
func (y *young) withLastingLeader(steps func()) {
	all := y.faults
	defer func() { y.faults = all }()
	y.faults = slices.DeleteFunc(slices.Clone(all), func(f fault) bool { return f.name == changingLeaders })
	failing := y.cluster.Others(y.cluster.Leader())[1]
	for _, n := range y.cluster.Others(failing) {
		spared := &active{node: n}
		y.claim(spared) // no fault is active between steps
		defer y.free(spared)
	}
	steps()
}

// restartAll kills all nodes, and starts each after change. It returns a time at which none ran.
func (y *young) restartAll(change func(*harness.Node)) time.Time {
	for _, n := range y.cluster.Nodes {
		n.Crash()
	}
	down := time.Now()
	for _, n := range y.cluster.Nodes {
		change(n)
		n.Start()
	}
	return down
}

// startAtLevel1 starts all nodes without data. Each takes its peers for builds that know only level 1.
func (y *young) startAtLevel1() {
	y.restartAll(func(n *harness.Node) {
		n.Wipe()
		peers := []string{n.Name + "=" + n.Proxy.URL}
		for _, other := range y.cluster.Others(n) {
			server := httptest.NewServer(greetWithoutLevel(other))
			y.t.Cleanup(server.Close)
			peers = append(peers, other.Name+"="+server.URL)
		}
		n.SetFlag("--peers", strings.Join(peers, ","))
	})
}

// greetWithoutLevel responds with the greeting of n, but leaves out the field that release 0.2.0 lacks.
func greetWithoutLevel(n *harness.Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var hello map[string]any
		stranger := n.Proxy.Client
		stranger.Secret = ""
		a, err := stranger.Do(r.Context(), "GET", wire.RoutePeer+"?"+r.URL.RawQuery, nil, nil)
		if err != nil || a.Status != http.StatusOK || json.Unmarshal(a.Body, &hello) != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		delete(hello, "knownLevel")
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(hello)
	}
}

// checkFounding checks that all nodes have one store, with access control, and with tokens that follow the clock.
func (y *young) checkFounding() {
	y.checkTokenAfter(y.begun, "founded")
	ids := map[string]bool{}
	y.awaitAll("to have the new store", func(s wire.Status) bool {
		if s.Token != 0 {
			ids[s.ClusterID] = true
		}
		return s.Token != 0 && s.AccessControl && s.Level == fsm.Level1
	})
	if len(ids) != 1 {
		y.fail("the nodes have founded these clusters: %v", ids)
	}
}

// finalize raises the level in the middle of the workers' histories. Only then may the store take a policy.
func (y *young) finalize() {
	path, policy := wire.RoutePolicies+"/raised/", wire.PolicyChange{MaxKeys: new(int64(1))}
	y.await("the workers to write", func() bool {
		y.mu.Lock()
		defer y.mu.Unlock()
		return y.counts["put"] >= needed()["put"]
	})
	if a := y.ask("PUT", path, nil, policy, http.StatusOK, http.StatusConflict); a.Status == http.StatusOK {
		y.fail("a store at level 1 takes a policy: %s", a)
	}
	y.ask("POST", wire.RouteFinalize, nil, nil, http.StatusOK)
	y.ask("PUT", path, nil, policy, http.StatusOK)
	y.awaitAll("to reach the new level", func(s wire.Status) bool { return s.Level == fsm.KnownLevel() })
}

// awaitCanaryRecord reports as a consumer, and checks that the leader begins a record for its service.
func (y *young) awaitCanaryRecord() {
	const layer = "service/"
	revision := harness.Decode[wire.List](y.t, y.ask("GET", "/v1/kv?prefix="+layer, nil, nil, http.StatusOK)).StoreRevision
	report, _ := json.Marshal(wire.ConsumerReport{ // it has only texts and numbers
		Name: "young", Prefixes: []string{layer}, State: wire.ConsumerHealthy, Stages: true,
		Revision: revision, Running: revision, Tried: &wire.Tried{Revision: revision},
	})
	put := map[string]any{"holder": "young", "ttlMs": time.Hour.Milliseconds(), "replace": true, "value": string(report)}
	y.ask("POST", wire.RouteAcquire+wire.RolloutPrefix+layer+wire.ConsumerInfix+"1", nil, put, http.StatusOK, http.StatusCreated)
	y.await("the record of a service", func() bool {
		a := y.ask("GET", "/v1/kv?prefix="+wire.RolloutPrefix+layer+wire.CanaryRecordInfix, nil, nil, http.StatusOK)
		return len(harness.Decode[wire.List](y.t, a).Keys) == 1
	})
}

// checkTokenAfter checks that tokens have moved up to what the wall clock showed at a time.
func (y *young) checkTokenAfter(wall time.Time, resource string) {
	if token, least := y.acquire(resource, time.Hour), epoch.Least(wall, 0); token <= least {
		y.fail("the token of %s is %d, and must be above %d", resource, token, least)
	}
}

func (y *young) acquire(resource string, ttl time.Duration) (token uint64) {
	want := wire.Acquire{Holder: "young", TTLMs: ttl.Milliseconds()}
	a := y.ask("POST", wire.RouteAcquire+resource, harness.Header{"Request-Id": resource}, want, http.StatusOK, http.StatusCreated)
	return harness.Decode[wire.Granted](y.t, a).Token
}

// await is harness.Await for conditions that cost the nodes work.
func (y *young) await(what string, met func() bool) {
	defer y.beginWait()()
	harness.Await(y.t, what, func() bool {
		y.wait(100 * time.Millisecond)
		return met()
	})
}

// awaitAll waits until the status of each node meets a condition.
func (y *young) awaitAll(what string, met func(wire.Status) bool) {
	for _, n := range y.cluster.Nodes {
		y.await(n.Name+" "+what, func() bool {
			a, err := probe(n, wire.RouteStatus)
			return err == nil && a.Status == http.StatusOK && met(harness.Decode[wire.Status](y.t, a))
		})
	}
}
