//go:build linux

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, an operator can't see who refuses a change, or can't undo a stuck rollout.
func TestRollout(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	acquire := func(resource string, want wire.Acquire) wire.Granted {
		t.Helper()
		want.Holder, want.TTLMs = "ci@runner-7:4242", 600_000
		return harness.Decode[wire.Granted](t, n.Acquire(t, resource, nil, want))
	}
	previous := commit(t, n.Client, "app/web/", "First rollout", map[string]string{"limits/rps": "100", "timeout": "2s"})
	tokens := map[string]uint64{}
	report := func(name, state string, revision, running uint64, reason string) {
		t.Helper()
		key := "rollouts/app/web/@consumers/" + name
		value := fmt.Sprintf(`{"name":%q,"prefixes":["app/web/"],"state":%q,"revision":%d,"running":%d,"reason":%q}`,
			name, state, revision, running, reason)
		if tokens[name] == 0 {
			tokens[name] = acquire(key, wire.Acquire{Value: &value}).Token
			return
		}
		harness.Decode[wire.Written](t, n.Put(t, key, value, harness.Header{wire.HeaderToken: fmt.Sprint(tokens[name])}))
	}
	for _, name := range []string{"web-1", "web-2", "web-3"} {
		report(name, "healthy", previous, previous, "")
	}
	network := newLossyNetwork(t, n, wire.RouteAbort+"app/web/")
	p := open(t, network+"/ui/#/keys?key=app/web/")
	p.see("3 healthy")

	tree := acquire("app/web/", wire.Acquire{})
	pipeline := acquire(fmt.Sprint("rollouts/app/web/@pipelines/", tree.Token), wire.Acquire{})
	record := fmt.Sprintf(`{"phase":"rolling","holder":"ci@runner-7:4242","token":%d,"previous":%d,"changes":1,"keys":2,"reason":"Raise the limit"}`,
		tree.Token, previous)
	txn := wire.Txn{Resource: "app/web/", Tokens: []uint64{tree.Token}, Ops: []wire.TxnOp{
		{Op: wire.OpPut, Key: "app/web/limits/rps", Value: wire.MakeValue([]byte("2500"))},
		{Op: wire.OpPut, Key: "rollouts/app/web/@rollout", Value: wire.MakeValue([]byte(record))},
	}}
	change := harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", harness.Header{"Change-Reason": "Raise the limit"}, txn)).Revision
	report("web-1", "healthy", change, change, "")
	report("web-2", "trying", change, previous, "")
	p.see("Rolling out", "1 healthy · 1 trying · 1 waiting", "2500")
	p.checkLooks("rollout")
	report("web-2", "refused", change, previous, "the check got <h1>502 Bad Gateway</h1>")
	p.see("1 refused", "<h1>502 Bad Gateway</h1>")

	n.Release(t, pipeline.Resource, nil, pipeline.LeaseID)
	n.Release(t, tree.Resource, nil, tree.LeaseID)
	p.visit("#/overview")
	p.see("1 thing needs attention", "its pipeline has ended", "Abort")
	p.press("web-2 refuses a change of app/web/")
	p.see("Last change: Raise the limit", "its pipeline has ended", "web-3")
	p.checkLooks("rollout-stuck")
	other := acquire("app/web/", wire.Acquire{})
	p.press("Accept")
	p.see("The new values stay")
	p.press("Accept")
	p.closeResult("was not applied")
	n.Release(t, other.Resource, nil, other.LeaseID)

	p.press("Abort")
	p.fill("[name=reason]", "web-2 refuses it")
	p.checkLooks("rollout-abort")
	p.press("Abort")
	p.see("The outcome is unknown")
	p.press("Send again")
	p.closeResult("The abort was applied")
	p.see("was aborted by console")
	p.seeNo("its pipeline has ended")
	if got := string(n.Get(t, "app/web/limits/rps").Body); got != "100" {
		t.Errorf("the limit is %q after the abort", got)
	}
}

// If this fails, the dialog says that an abort undoes a hotfix, although the abort keeps it.
func TestAbortPreviewsItsWrites(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	previous := commit(t, n.Client, "app/", "First values", map[string]string{"rps": "100", "pool": "5 idle", "timeout": "2s"})
	tree := harness.Decode[wire.Granted](t, n.Acquire(t, "app/", nil, wire.Acquire{Holder: "ci", TTLMs: 600_000}))
	record := fmt.Sprintf(`{"phase":"rolling","holder":"ci","token":%d,"previous":%d,"changes":3,"keys":4,"stages":{"sizes":["1"],"number":1}}`,
		tree.Token, previous)
	txn := wire.Txn{Resource: "app/", Tokens: []uint64{tree.Token}}
	for key, value := range map[string]string{"app/rps": "2500", "app/pool": "6 idle", "app/added": "on", "rollouts/app/@rollout": record} {
		txn.Ops = append(txn.Ops, wire.TxnOp{Op: wire.OpPut, Key: key, Value: wire.MakeValue([]byte(value))})
	}
	harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", nil, txn))
	for key, value := range map[string]string{"app/pool": "50 idle", "app/timeout": "9 seconds"} {
		harness.Decode[wire.Written](t, n.Put(t, key, value, harness.Header{wire.HeaderToken: fmt.Sprint(tree.Token)}))
	}
	n.Release(t, tree.Resource, nil, tree.LeaseID)

	p := open(t, n.URL+"/ui/#/overview")
	p.see("its pipeline has ended")
	p.press("Abort")
	p.see("The old values come back", "2500", "added")
	p.seeNo("9 seconds")
	p.seeNo(" idle")
	p.see("Later changes stay")
	p.fill("[name=reason]", "it crashes")
	p.checkLooks("rollout-abort-stages")
	p.press("Abort")
	p.closeResult("The abort was applied")
	for key, want := range map[string]string{"app/rps": "100", "app/pool": "50 idle", "app/timeout": "9 seconds"} {
		if got := string(n.Get(t, key).Body); got != want {
			t.Errorf("%s is %q after the abort, want %q", key, got, want)
		}
	}
}

// newLossyNetwork returns the address of a proxy that loses the first response for a path.
func newLossyNetwork(t *testing.T, n *harness.Node, path string) string {
	var lost atomic.Bool
	node := proxy.HTTP(n.URL)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path && !lost.Swap(true) {
			node.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return front.URL
}

// If this fails, a change that has met an outage looks like a dead pipeline, and a failing check goes unexplained.
func TestUntestedRollout(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	previous := commit(t, n.Client, "app/", "First values", map[string]string{"rps": "100"})
	tree := harness.Decode[wire.Granted](t, n.Acquire(t, "app/", nil, wire.Acquire{Holder: "ci", TTLMs: 600_000}))
	record := fmt.Sprintf(`{"phase":"rolling","holder":"ci","token":%d,"previous":%d,"changes":1,"keys":1,"untested":"outage",`+
		`"stages":{"sizes":["2"],"number":1}}`, tree.Token, previous)
	txn := wire.Txn{Resource: "app/", Tokens: []uint64{tree.Token}, Ops: []wire.TxnOp{
		{Op: wire.OpPut, Key: "app/rps", Value: wire.MakeValue([]byte("2500"))},
		{Op: wire.OpPut, Key: "rollouts/app/@rollout", Value: wire.MakeValue([]byte(record))},
	}}
	change := harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", nil, txn)).Revision
	n.Release(t, tree.Resource, nil, tree.LeaseID)
	for name, state := range map[string]string{"web-1": "healthy", "web-2": "trying"} {
		register(t, n.Client, "rollouts/app/@consumers/"+name, fmt.Sprintf(
			`{"name":%q,"prefixes":["app/"],"state":%q,"revision":%d,"running":%d,"checkFailure":"status <b>503</b>"}`, name, state, change, previous))
	}

	const why, wayOn = "its change is untested, because a service failed its health check both before and after the change", "To continue the rollout: run the same apply again"
	p := open(t, n.URL+"/ui/#/overview")
	p.see("Untested", why, "web-2 has not passed its health check yet, so the change may be bad", wayOn)
	p.checkLooks("overview-untested")
	p.visit("#/keys?key=app/")
	p.see(why, wayOn, "has not passed its health check yet: status <b>503</b>", "has failed some health checks: status <b>503</b>")
	p.seeNo("its pipeline has ended")
	p.checkLooks("rollout-untested")
}
