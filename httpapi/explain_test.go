package httpapi_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A worker whose lock does not cover the key must learn what to lock.
func TestTokenOfAnotherLock(t *testing.T) {
	s := newSite(t)
	a := s.acquire("deploy", "A")
	token := "Fence-Token: " + wire.FormatNumber(a.Token)
	p := s.do("PUT", "/v1/kv/app/version", "1.2", token).is(422, wire.Refused).fails(wire.CodeTokenNotIssued)
	want := `the lock "deploy" does not cover app/version. Lock app/version or app/, or write without a token, which is not fenced`
	if p.Detail != want || p.IssuedFor != "deploy" {
		t.Errorf("%q, want %q", p.Detail, want)
	}
	s.do("PUT", "/v1/kv/app/version", "1.3").is(201, wire.Applied)
	p = s.do("PUT", "/v1/kv/app/version", "1.2", "Fence-Token: 999999999999999").is(422, wire.Refused).fails(wire.CodeTokenNotIssued)
	if !strings.Contains(p.Detail, "ended long ago") {
		t.Errorf("a token nobody knows: %q", p.Detail)
	}
}

// A restore ends all locks. If this fails, a caller who waited for one hears that it never had it,
// although it may have shut out the old holder just before.
func TestRestoreEndsWaiting(t *testing.T) {
	s := newSite(t)
	image := s.do("GET", wire.RouteBackup, "").is(200, "")
	s.acquire("k", "A")
	answers := make(chan *answer)
	go func() { answers <- s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":60000,"waitMs":60000}`) }()
	s.waitFor(func() bool { return s.node.state.Counts().Waiters == 1 })
	s.do("POST", wire.RouteRestore, image.body).is(200, wire.Applied)
	(<-answers).is(504, wire.Unknown).fails(wire.CodeOutcomeUnknown)

	s.acquire("k", "A")
	go func() {
		answers <- s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":60000,"waitMs":60000}`, "Idempotency-Key: b")
	}()
	s.waitFor(func() bool { return s.node.state.Counts().Waiters == 1 })
	s.do("POST", "/v1/seal/k?id=b", "").is(200, wire.Applied)
	(<-answers).fails(wire.CodeRequestSealed) // later waits end as usual
}

// The key of a prefix's lock has no fence of its own, and still says what is enforced.
func TestLockOfCoveredKey(t *testing.T) {
	s := newSite(t)
	a := s.acquire("app/", "A")
	token := "Fence-Token: " + wire.FormatNumber(a.Token)
	s.do("PUT", "/v1/kv/app/x", "v", token).is(201, wire.Applied)
	lock := decode[wire.LockDetail](s.do("GET", "/v1/locks/app/x", "").is(200, ""))
	if lock.MaxToken != a.Token || lock.EnforcedBy == nil || lock.EnforcedBy.Holder != "A" || lock.Held {
		t.Errorf("%+v", lock)
	}
	s.do("GET", "/v1/locks/other", "").is(404, "").fails(wire.CodeLockNotFound)
}

// Whoever sends an acquire again is given its lease. So nobody else may see its request ID.
func TestRequestOfAcquireStaysSecret(t *testing.T) {
	s := newSite(t)
	s.do("POST", "/v1/acquire/k", `{"holder":"A","ttlMs":60000}`, "Idempotency-Key: secret-a").is(201, wire.Applied)
	waits := make(chan struct{})
	go func() {
		defer close(waits)
		s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":60000,"waitMs":60000}`, "Idempotency-Key: secret-b")
	}()
	s.waitFor(func() bool { return s.node.state.Counts().Waiters == 1 })
	s.do("POST", "/v1/acquire/k", `{"holder":"C","ttlMs":60000}`, "Idempotency-Key: secret-c").is(423, wire.Refused)
	s.do("PUT", "/v1/kv/k", "v", "Fence-Token: 7").is(422, wire.Refused)
	for _, path := range []string{"/v1/locks", "/v1/locks?all=true", "/v1/locks/k", "/v1/decisions", "/v1/kv/k?meta"} {
		if a := s.do("GET", path, ""); strings.Contains(a.body, "secret") {
			t.Errorf("%s: %s", path, a.body)
		}
	}
	s.node.pass(2 * time.Minute)
	<-waits
}

// A worker that slept for longer than records are kept must not be told that its write
// failed: it may have taken effect.
func TestForgottenWrite(t *testing.T) {
	s := newSite(t)
	a := s.acquire("k", "A")
	write := func() *answer {
		return s.do("PUT", "/v1/kv/k", "A", "Fence-Token: "+wire.FormatNumber(a.Token), "Idempotency-Key: w", fmt.Sprint("Request-Base: ", a.Revision))
	}
	write().is(201, wire.Applied)
	s.node.pass(20 * time.Second)
	s.acquire("k", "B")
	if p := write().is(409, wire.Refused).fails(wire.CodeStaleOwner); p.Applied == nil || p.Outcome != wire.Applied {
		t.Errorf("%+v", p)
	}
	s.node.pass(time.Hour)
	if p := write().is(409, wire.Unknown).fails(wire.CodeStaleOwner); p.Outcome != wire.Unknown || !strings.Contains(p.Detail, "not known") {
		t.Errorf("%+v", p)
	}
}

// A small file can unpack to more than the store may hold. If this fails, the operator does not
// learn which limit to raise.
func TestRestoreOfTooMuch(t *testing.T) {
	s := newSite(t)
	s.node.failWith(&cluster.Error{Reason: cluster.LargeImage, Err: errors.New("too large")})
	for _, path := range []string{"/v1/restore?dry-run", "/v1/restore"} {
		p := s.do("POST", path, "a backup").is(409, wire.NotApplied).has("Connection", "close").fails(wire.CodeLimitExceeded)
		equal(t, path, wire.Facts{Limit: "size", Bound: s.node.Settings().MaxSize}, p.Facts)
	}
}
