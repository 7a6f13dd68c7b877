//go:build linux

package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, a write from JavaScript is applied twice, or its caller gets the wrong outcome.
func TestJavaScriptClient(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1, "--allow-hosts", "node.test", "--insecure-allow-plaintext").Nodes[0]
	address := n.Proxy.Address()
	p := open(t, "http://node.test"+address[strings.LastIndex(address, ":"):]+"/ui/#/nothing")
	expect := func(want, code string) {
		t.Helper()
		got := eval[string](p, "(async () => {"+code+"})().then((v) => String(v ?? ''), (e) => [e.name, e.code, e.outcome].join())")
		if got != want {
			t.Fatalf("%s\ngot %q, want %q", code, got, want)
		}
	}
	expect("false", `({Client} = await import("/ui/fencekv.js")); kv = new Client(location.origin); return isSecureContext`)

	const invalid = "FencekvError,invalid_request,not_applied"
	expect(invalid, `new Client(location.origin, {secret: "fkv_x"})`)
	expect(invalid, `await kv.put("a/../b", "v")`)
	expect(invalid, `await kv.put("a", "v", {reason: "two\nlines"})`)
	expect("ü,größer ✓", `const key = "a/?#% ü"; await kv.put(key, "ü", {reason: "größer ✓"});
		return [(await kv.get(key)).text, (await kv.meta(key)).reason]`)
	expect("FencekvError,revision_mismatch,not_applied", `await kv.put("b", "1"); await kv.put("b", "2", {ifRevision: 0})`)
	expect("LockLostError,stale_owner,not_applied", `const {token} = await kv.acquire("job", {holder: "kim", ttlMs: 60000});
		await kv.revoke("job", {token}); await kv.put("job", "late", {token})`)

	// A dry run without a response is not in doubt.
	expect("FencekvError,unreachable,not_applied", `const fetch = () => Promise.reject(new TypeError("lost"));
		await new Client(location.origin, {fetch, retryReads: false}).checkTxn({resource: "b", ops: [{op: "delete", key: "b"}]})`)

	// A lock is renewed, and its signal notices a revoke.
	expect("LockLostError,lock_lost,not_applied", `await kv.withLock("held", {ttlMs: 3000}, async (lock) => {
		await lock.put("held", "v", {signal: lock.signal});
		const lost = new Promise((resolve) => lock.signal.onabort = resolve);
		await kv.revoke("held");
		await lost;
		if (lock.signal.reason.cause.code != "not_holder") throw new Error();
	})`)

	// A watch continues where its connection broke.
	expect("bookmark", `events = kv.watch({prefix: "w/"}); return (await events.next()).value.type`)
	n.Proxy.Reset()
	n.Put(t, "w/1", "v", nil)
	expect("w/1", `for await (const event of events) if (event.changes) return event.changes[0].key`)

	// The node applies these writes, but their first answers get lost.
	expect("", `const send = fetch;
		loseAnswer = (then) => fetch = async (url, request) => {
			const answer = await send(url, request);
			if (request.method != "PUT") return answer;
			fetch = send;
			await then?.();
			throw new TypeError("lost");
		}`)
	expect("1,true", `loseAnswer(); const a = await kv.put("once", "v"); return [a.version, a.replayed]`)
	expect("OutcomeUnknownError,applied", `const stop = new AbortController(); loseAnswer(() => stop.abort());
		const error = await kv.put("doubt", "v", {signal: stop.signal}).catch((e) => e);
		return [error.name, (await kv.seal("doubt", error.requestId, error)).state]`)
	expect("LockLostError,stale_owner,applied", `const {token} = await kv.acquire("job", {holder: "lee", ttlMs: 60000});
		loseAnswer(() => kv.revoke("job")); await kv.put("job", "v", {token})`)
}

// A browser resends a request when its connection breaks, and the page only sees the second answer.
// If this fails, a write that took effect is reported as not applied.
func TestHiddenResend(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Leader()
	node := proxy.HTTP(n.URL)
	var applied atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == "PUT" && !applied.Swap(true):
			node.ServeHTTP(httptest.NewRecorder(), r)
			if _, err := n.Try("POST", "/v1/revoke/job", nil, nil); err != nil {
				t.Error(err)
			}
			panic(http.ErrAbortHandler)
		case r.URL.Path == "/v1/kv/outage":
			w.Header().Set("Fencekv-Node", n.Name)
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"status":503,"code":"no_leader","outcome":"not_applied"}`)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	p := open(t, front.URL+"/ui/#/nothing")
	for _, c := range []struct{ write, want string }{
		{`kv.put("job", "v", {token: (await kv.acquire("job", {holder: "kim", ttlMs: 60000})).token})`, "stale_owner,applied"},
		{`kv.put("outage", "v")`, "no_leader,unknown"},
	} {
		applied.Store(false)
		got := eval[string](p, `import("/ui/fencekv.js").then(async ({Client}) => {
			const kv = new Client(location.origin, {timeoutMs: 4000});
			await `+c.write+`;
			return "applied";
		}).catch((e) => [e.code, e.outcome].join())`)
		if got != c.want {
			t.Errorf("%s\ngot %q, want %q", c.write, got, c.want)
		}
	}
}
