//go:build linux

package ui

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, a rollback overwrites what the user has not seen, or reports the wrong outcome.
func TestRollback(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	network := newRollbackNetwork(t, n)
	p := open(t, network.URL+"/ui/#/keys")
	p.hurry()
	const first = "\xff\x00first"
	create := func(key string) {
		n.Put(t, key, first, harness.Header{"Content-Type": "image/png"})
		n.Put(t, key, "second", nil)
	}
	ask := func(key string) {
		t.Helper()
		p.visit("#/keys?key=" + key)
		p.click(`[aria-label="Roll back to v1"]`)
		p.await(`!document.querySelector("dialog form").checkValidity()`)
		p.fill("dialog input", "5 € too much")
	}
	expect := func(key string, version uint64, texts ...string) wire.Entry {
		t.Helper()
		p.closeResult(texts...)
		e := harness.Decode[wire.Entry](t, n.Send(t, "GET", "/v1/kv/"+key+"?meta", nil, nil))
		if e.Version != version {
			t.Errorf("%s is at v%d, want v%d", key, e.Version, version)
		}
		return e
	}
	confirm := func(key string, version uint64, texts ...string) wire.Entry {
		t.Helper()
		p.press("Roll back")
		return expect(key, version, texts...)
	}

	create("plain")
	ask("plain")
	p.checkLooks("rollback")
	e := confirm("plain", 3, "rollback was applied")
	got := [...]any{string(n.Send(t, "GET", "/v1/kv/plain", nil, nil).Body), e.ContentType, e.Reason, e.Holder}
	if want := [...]any{first, "image/png", "rollback to v1: 5 € too much", ""}; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	create("fenced")
	n.Send(t, "POST", "/v1/require/fenced", nil, nil)
	ask("fenced")
	confirm("fenced", 3, "rollback was applied", "console ·")
	if d := harness.Decode[wire.Decisions](t, n.Send(t, "GET", "/v1/decisions?outcome=refused", nil, nil)); len(d.Decisions) > 0 {
		t.Errorf("the rollback caused refusals: %+v", d.Decisions)
	}
	n.Send(t, "POST", "/v1/acquire/fenced", nil, wire.Acquire{Holder: "worker-1", TTLMs: 600_000})
	ask("fenced")
	confirm("fenced", 3, "was not applied", "worker-1 holds the lock")

	create("raced")
	ask("raced")
	confirm("raced", 3, "was not applied", "has changed since you saw it")

	create("deleted")
	n.Send(t, "DELETE", "/v1/kv/deleted", nil, nil)
	ask("deleted")
	n.Put(t, "deleted", "unseen", nil)
	n.Send(t, "DELETE", "/v1/kv/deleted", nil, nil)
	p.see("Value of v5")
	confirm("deleted", 5, "was not applied")
	ask("deleted")
	confirm("deleted", 6, "rollback was applied")

	create("lost-answer")
	ask("lost-answer")
	p.press("Roll back")
	p.see("The outcome is unknown")
	p.checkLooks("rollback-unknown")
	network.passSeals.Store(true)
	p.press("Find out")
	expect("lost-answer", 3, "rollback was applied")

	create("delayed")
	ask("delayed")
	confirm("delayed", 2, "was not applied", "never will")
	if answer := (<-network.delayed)(); !strings.Contains(answer, "request_sealed") {
		t.Errorf("the delayed write got %s", answer)
	}

	awaitLevel2(t, n)
	for _, c := range []struct{ folder, outcome, value string }{
		{"raced/", "rollback was not applied", "unseen"},
		{"lost/", "rollback was applied", first},
	} {
		create(c.folder + "key")
		p.visit("#/keys?key=" + c.folder)
		p.press("Roll back")
		p.fill("dialog input", "too much")
		confirm(c.folder+"key", 3, c.outcome)
		if got := string(n.Get(t, c.folder+"key").Body); got != c.value {
			t.Errorf("%skey is %q, want %q", c.folder, got, c.value)
		}
	}
}

// rollbackNetwork is a proxy that disturbs the writes of the keys raced, lost-answer and delayed,
// and the rollbacks of the folders raced/ and lost/.
type rollbackNetwork struct {
	*httptest.Server
	passSeals atomic.Bool
	delayed   chan func() string // delivers the write, and returns the answer
}

func newRollbackNetwork(t *testing.T, n *harness.Node) *rollbackNetwork {
	node := proxy.HTTP(n.URL)
	network := &rollbackNetwork{delayed: make(chan func() string, 1)}
	network.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r = r.Clone(t.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		deliver := func() string {
			answer := httptest.NewRecorder()
			node.ServeHTTP(answer, r)
			return answer.Body.String()
		}
		lost := true
		action, name := r.Method, path.Base(r.URL.Path)
		if strings.HasPrefix(r.URL.Path, "/v1/rollback/") && !r.URL.Query().Has("dry-run") {
			action, name = "ROLLBACK", name+"/key"
		}
		switch action + " " + name {
		case "PUT raced", "ROLLBACK raced/key":
			if _, err := n.Try("PUT", harness.KV(name), nil, "unseen"); err != nil {
				t.Error(err)
			}
			lost = false
		case "PUT lost-answer", "ROLLBACK lost/key":
			deliver()
		case "POST lost-answer":
			lost = !network.passSeals.Load()
		case "PUT delayed":
			select {
			case network.delayed <- deliver:
			default:
			}
		default:
			lost = false
		}
		if lost {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(network.Close)
	return network
}
