//go:build unix

package freeze

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// recorder asks a node about all that the story has stored, and keeps the responses.
type recorder struct {
	*story
	node      *harness.Node
	secret    string
	varying   []string // fields that differ from run to run, at any depth
	exchanges []frozen.Exchange
}

func (s *story) newRecorder(n *harness.Node, secret string) *recorder {
	return &recorder{story: s, node: n, secret: secret, varying: []string{"remainingMs", "clockMs", "newest", "title", "detail", "message"}}
}

// askDirectory is for a node that has opened a data directory.
func (r *recorder) askDirectory() []frozen.Exchange {
	r.readStatus()
	r.serveWaiter()   // early, because a waiter without a caller leaves after some seconds
	r.removeReplica() // it would keep the level down
	r.readKeys()
	r.readEarlierValues()
	r.readLocks()
	r.readAccess()
	r.get(wire.RouteDecisions + "?limit=1000&before=" + wire.FormatNumber(r.lastEvent+1))
	for _, request := range []string{"job?id=first", "app/db?id=conflict", "app/db?id=sealed", "app/?id=txn", "gone?id=delete"} {
		r.get(wire.RouteRequests + request)
	}
	r.readFeatures()
	r.resend()
	r.useSecrets()
	r.useTokens()
	r.useFeatures()
	r.logIn()
	return r.exchanges
}

// askRestored is for a new cluster that has restored the backup. Its numbers depend on the time.
func (r *recorder) askRestored() []frozen.Exchange {
	r.varying = append(r.varying, "revision", "createRevision", "storeRevision", "maxToken", "enforcedBy", "issued", "restoredAt")
	r.readKeys()
	r.readRestoredFeatures()
	r.write(wire.CodeStaleOwner, "job", "late", fenced(r.job, "after-restore"))
	r.write(wire.CodeTokenRequired, "job", "unfenced", nil)
	r.write(wire.CodeTokenRequired, "guarded/key", "unfenced", nil)
	return r.exchanges
}

func (r *recorder) readStatus() {
	r.get(wire.RouteStatus)
	r.newToken()
	status := r.last().Fields
	for name := range status {
		if !slices.Contains([]string{"name", "serverId", "clusterId", "level", "floor", "epoch", "horizon", "counts", "settings", "accessControl"}, name) {
			delete(status, name)
		}
	}
	drop(status, []string{"events", "requests", "requestBytes"}) // raising the level may add some
}

func (r *recorder) readAccess() {
	r.get(wire.RouteAccess)
	for _, expiry := range r.last().Fields["expiries"].([]any) {
		if expiry := expiry.(map[string]any); expiry["principal"] != "app" {
			delete(expiry, "lastUsed") // these questions use it
		}
	}
}

// last returns the newest exchange, so that the caller can drop what varies.
func (r *recorder) last() *frozen.Exchange { return &r.exchanges[len(r.exchanges)-1] }

// mayRise lets numbers in the newest exchange be higher later.
func (r *recorder) mayRise(names ...string) {
	for _, name := range names {
		if number, ok := r.last().Fields[name].(float64); ok {
			r.last().Least[name] = number
			delete(r.last().Fields, name)
		}
	}
}

// newToken is for a token that was issued after the start. It follows the wall clock, so all that is certain
// is that it is no earlier one.
func (r *recorder) newToken() {
	drop(r.last().Fields, []string{"token", "maxToken"})
	r.last().Least["token"] = float64(r.state.Token())
}

func (r *recorder) serveWaiter() {
	r.get(wire.RouteLocks + "/queued")
	r.ask("", "POST", wire.RouteRelease+"queued", nil, `{"leaseId":"`+r.queued.LeaseID+`"}`)
	r.ask("", "POST", wire.RouteRenew+"queued", nil, `{"leaseId":"lease-patient"}`)
	r.newToken()
}

func (r *recorder) readKeys() {
	for _, k := range harness.Decode[wire.List](r.t, r.get(wire.RouteKV+"?values=true")).Keys {
		r.get(harness.KV(k.Key) + "?meta")
	}
	r.get(harness.KV("gone") + "?meta")
	for _, key := range []string{"app/binary", "app/empty", "app/large"} {
		r.value(harness.KV(key))
	}
	r.ask(wire.CodeKeyNotFound, "GET", harness.KV("gone"), nil, "")
	r.value(stateURL)
	r.value(stateURL + "?version=1")
	r.get(stateURL + "?history")
}

func (r *recorder) readEarlierValues() {
	for _, key := range []string{"app/db", "gone", "restored", "kept/a", "kept/deleted"} {
		for _, earlier := range r.node.Entry(r.t, key).History {
			r.value(fmt.Sprint(harness.KV(key), "?revision=", earlier.Revision))
		}
	}
}

func (r *recorder) readLocks() {
	for _, lock := range harness.Decode[wire.Locks](r.t, r.node.Send(r.t, "GET", wire.RouteLocks+"?all=true", nil, nil)).Locks {
		if lock.Resource != "queued" { // it was granted just now
			r.get(wire.RouteLocks + "/" + lock.Resource)
		}
	}
	r.get(wire.RouteFenced + "guarded/key")
}

// resend repeats requests of the story. None may take effect again.
func (r *recorder) resend() {
	r.write("", "job", "second", fenced(r.job, "second"))
	r.write(wire.CodeStaleOwner, "job", "first", fenced(r.stale, "first"))
	r.write(wire.CodeRequestMismatch, "job", "other", fenced(r.job, "second"))
	r.write(wire.CodeRequestSealed, "app/db", "sealed", id("sealed"))
	r.write("", "tree/leaf", "1", numbered(r.tree, 1))
	r.ask("", "POST", wire.RouteTxn, id("txn"), transaction)
	r.ask("", "DELETE", harness.KV("gone"), id("delete"), "")
}

func (r *recorder) useSecrets() {
	defer func(admin string) { r.secret = admin }(r.secret)
	r.secret = r.app.Text
	r.get(wire.RouteWhoami)
	r.write("", "app/db", "host=new", nil)
	r.write("", "tree/leaf", "2", numbered(r.tree, 2)) // as a delegate
	r.write(wire.CodeForbidden, "checked/rps", "1", nil)
	r.secret = r.revoked.Text
	r.write(wire.CodeUnauthenticated, "app/db", "host=evil", nil)
}

func (r *recorder) useTokens() {
	r.write(wire.CodeStaleOwner, "old", "late", fenced(r.beforeRestore, "late"))
	r.write(wire.CodeStaleOwner, "revoked", "late", fenced(r.revokedLock, "late"))
	r.write(wire.CodeTokenRetired, "released", "late", fenced(r.released, "late"))
	r.write(wire.CodeTokenRequired, "guarded/key", "unfenced", nil)
	r.write(wire.CodeSequenceGap, "tree/leaf", "4", numbered(r.tree, 4))
	r.write(wire.CodeSchemaViolation, "checked/rps", "many", nil)
	r.write("", "lapsed", "slow", fenced(r.lapsed, "slow"))
	r.write("", "job", "third", fenced(r.job, "third"))
	r.ask("", "POST", stateURL+"?ID="+stateLock, nil, terraformState(3))

	lease := `{"leaseId":"` + r.job.LeaseID + `"}`
	r.ask("", "POST", wire.RouteRenew+"job", nil, lease)
	r.ask("", "POST", wire.RouteRelease+"job", nil, lease)
}

func (r *recorder) get(path string) harness.Answer {
	r.t.Helper()
	return r.ask("", "GET", path, nil, "")
}

func (r *recorder) write(want wire.Code, key, value string, header harness.Header) {
	r.t.Helper()
	r.ask(want, "PUT", harness.KV(key), header, value)
}

// value records a response with a stored value.
func (r *recorder) value(path string) {
	r.t.Helper()
	e := frozen.Exchange{Method: "GET", Path: path, Secret: r.secret, Status: http.StatusOK}
	a := e.Send(r.t, r.node.Client.Client)
	if a.Status != e.Status {
		r.t.Errorf("GET %s: %s", path, a)
	}
	e.Value = a.Body
	r.exchanges = append(r.exchanges, e)
}

// ask records a response with JSON. It must be a refusal with the code want, or else a success.
func (r *recorder) ask(want wire.Code, method, path string, header harness.Header, body string) harness.Answer {
	r.t.Helper()
	e := frozen.Exchange{Method: method, Path: path, Secret: r.secret, Header: header, Body: []byte(body), Least: map[string]float64{}}
	a := e.Send(r.t, r.node.Client.Client)
	if refused := a.Status >= http.StatusMultipleChoices; refused != (want != "") || refused && a.Problem().Code != want {
		r.t.Errorf("%s %s: want %q, got %s", method, path, want, a)
	}
	e.Status = a.Status
	check(r.t, json.Unmarshal(a.Body, &e.Fields))
	drop(e.Fields, r.varying)
	rising := []string{"storeRevision"}
	if fresh := method != "GET" && e.Fields["replayed"] != true; fresh || want != "" {
		rising = append(rising, "revision")
		delete(e.Fields, "requestId")
	}
	if method != "GET" {
		delete(e.Fields, "at")
	}
	r.exchanges = append(r.exchanges, e)
	r.mayRise(rising...)
	return a
}

// drop removes fields from decoded JSON, at any depth.
func drop(value any, names []string) {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			drop(field, names)
			if slices.Contains(names, name) {
				delete(value, name)
			}
		}
	case []any:
		for _, element := range value {
			drop(element, names)
		}
	}
}
