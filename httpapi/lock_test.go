package httpapi_test

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func TestLease(t *testing.T) {
	s := newSite(t)
	body := `{"holder":"A","ttlMs":10000,"fence":"write"}`
	first := s.do("POST", "/v1/acquire/app/", body, "Idempotency-Key: q1").is(201, wire.Applied).has("Fence-Token", "1")
	a := decode[wire.Granted](first)
	want := wire.Granted{
		Resource: "app/", Holder: "A", Token: 1, LeaseID: a.LeaseID, TTLMs: 10_000, RemainingMs: 10_000, Fence: "write",
		Receipt: wire.Receipt{Outcome: wire.Applied, RequestID: "q1", Revision: 1, ClockMs: 1_000, At: wire.FormatTime(fakeStartMs + 1_000), Node: "n1"},
	}
	equal(t, "granted", want, a)
	if len(a.LeaseID) != 32 {
		t.Errorf("lease ID %q", a.LeaseID)
	}
	s.node.pass(4 * time.Second)
	want.RemainingMs, want.Replayed, want.ClockMs, want.At = 6_000, true, 5_000, wire.FormatTime(fakeStartMs+5_000)
	equal(t, "sent again", want, decode[wire.Granted](s.do("POST", "/v1/acquire/app/", body, "Idempotency-Key: q1").is(201, wire.Replayed)))

	p := s.do("POST", "/v1/acquire/app/x", `{"holder":"B","ttlMs":10000}`).is(423, wire.Refused).has("Retry-After", "6").fails(wire.CodeLockHeld)
	if p.Holder != "A" || p.Key != "app/" || p.RemainingMs != 6_000 || p.Token != 0 { // B must not find A's token there
		t.Errorf("problem %+v", p)
	}
	renewed := decode[wire.Renewed](s.do("POST", "/v1/renew/app/", `{"leaseId":"`+a.LeaseID+`","ttlMs":20000}`).is(200, wire.Applied))
	equal(t, "renewed", wire.Renewed{Resource: "app/", Holder: "A", Token: 1, TTLMs: 20_000, RemainingMs: 20_000}, renewed, "Receipt")
	s.do("POST", "/v1/release/app/", `{"leaseId":"someone-elses"}`).is(409, wire.Refused).fails(wire.CodeNotHolder)
	if lock := decode[wire.LockDetail](s.do("GET", "/v1/locks/app/", "")); !lock.Held || lock.MaxToken != 0 || lock.Issued != 1 || len(lock.Refusals) != 2 {
		t.Errorf("lock %+v", lock)
	}
	released := decode[wire.Changed](s.do("POST", "/v1/release/app/", `{"leaseId":"`+a.LeaseID+`"}`).is(200, wire.Applied))
	equal(t, "released", wire.Changed{Resource: "app/", Code: "released", Holder: "A", Token: 1}, released, "Receipt")
	s.do("PUT", "/v1/kv/app/k", "late", "Fence-Token: 1").is(409, wire.Refused).fails(wire.CodeTokenRetired)
}

// If this fails, somebody else can release the lock of a worker that is still busy.
func TestLeaseIDIsNeverShown(t *testing.T) {
	s := newSite(t)
	g := decode[wire.Granted](s.do("POST", "/v1/acquire/k", `{"holder":"A","ttlMs":10000}`, "Idempotency-Key: q").is(201, wire.Applied))
	answers := []*answer{
		s.do("GET", "/v1/locks/k", ""), s.do("GET", "/v1/locks", ""), s.do("GET", "/v1/locks?all", ""),
		s.do("GET", "/v1/requests/k?id=q", ""), s.do("GET", "/v1/decisions", ""),
		s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000}`),
		s.do("POST", "/v1/release/k", `{"leaseId":"x"}`),
		s.do("POST", "/v1/seal/k?id=q", ""),
		s.do("POST", "/v1/renew/k", `{"leaseId":"`+g.LeaseID+`"}`),
		s.do("POST", "/v1/revoke/k", ""),
	}
	for _, a := range answers {
		if strings.Contains(a.body, g.LeaseID) {
			t.Errorf("%s shows the lease ID: %s", a.what, a.body)
		}
	}
}

// If this fails, a worker that waits for a lock does not get it when it is released.
func TestWaitingAcquireIsGranted(t *testing.T) {
	s := newSite(t)
	a := s.acquire("k", "A")
	granted := make(chan *answer)
	go func() {
		granted <- s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":60000}`, "Idempotency-Key: b")
	}()
	s.waitFor(func() bool { return s.node.state.Waiter("k", "b") != nil })
	fate := decode[wire.Fate](s.do("GET", "/v1/requests/k?id=b", ""))
	equal(t, "fate", wire.Fate{
		Scope: "k", RequestID: "b", State: wire.RequestWaiting, Op: "acquire", Holder: "B", RemainingMs: 60_000,
	}, fate, "Read")
	lock := decode[wire.LockDetail](s.do("GET", "/v1/locks/k", ""))
	equal(t, "waiters", []wire.Waiter{{Holder: "B", TTLMs: 10_000, RemainingMs: 60_000, Fence: "issue", Node: "n1"}}, lock.Waiters)
	if lock.Waiting != 1 {
		t.Errorf("%d are waiting, want 1", lock.Waiting)
	}
	s.do("POST", "/v1/release/k", `{"leaseId":"`+a.LeaseID+`"}`).is(200, wire.Applied)
	b := decode[wire.Granted]((<-granted).is(201, wire.Applied))
	if b.Holder != "B" || b.Token <= a.Token || b.RemainingMs != 10_000 || len(b.LeaseID) != 32 {
		t.Errorf("granted %+v", b)
	}
}

func TestWaitIsOver(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	over := make(chan *answer)
	go func() {
		over <- s.do("POST", "/v1/acquire/k", `{"holder":"B","ttlMs":10000,"waitMs":2000}`, "Idempotency-Key: b")
	}()
	s.waitFor(func() bool { return s.node.state.Waiter("k", "b") != nil })
	s.node.pass(3 * time.Second)
	p := (<-over).is(423, wire.Refused).fails(wire.CodeLockHeld)
	if p.Holder != "A" {
		t.Errorf("problem %+v", p)
	}
}

// If this fails, a lock goes to a worker that is gone, and everybody waits for its lease to end.
func TestHangUpLeavesTheQueue(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	ctx, hangUp := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r := httptest.NewRequestWithContext(ctx, "POST", "/v1/acquire/k", strings.NewReader(`{"holder":"B","ttlMs":10000,"waitMs":60000}`))
		r.Host = "localhost"
		r.Header.Set("Idempotency-Key", "b")
		s.handler.ServeHTTP(httptest.NewRecorder(), r)
	}()
	s.waitFor(func() bool { return s.node.state.Waiter("k", "b") != nil })
	hangUp()
	<-done
	s.waitFor(func() bool { return s.node.state.Waiter("k", "b") == nil })
}

// waitFor waits until a condition is true. It may read the state of the node.
func (s *site) waitFor(condition func() bool) {
	s.t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		s.node.mu.Lock()
		ok, changed := condition(), s.node.changed
		s.node.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			s.t.Fatal("the condition is still false after 30 seconds")
		}
	}
}

func TestAdministration(t *testing.T) {
	s := newSite(t)
	s.do("POST", "/v1/revoke/k", "").is(404, wire.Refused).fails(wire.CodeLockNotFound)
	s.do("GET", "/v1/locks/k", "").is(404, "").fails(wire.CodeLockNotFound)
	required := decode[wire.Changed](s.do("POST", "/v1/require/k", "", "Idempotency-Key: r").is(200, wire.Applied))
	equal(t, "required", wire.Changed{Resource: "k", Code: "required"}, required, "Receipt")
	s.do("POST", "/v1/require/k", "", "Idempotency-Key: r").is(200, wire.Replayed)
	s.do("PUT", "/v1/kv/k", "v").is(428, wire.Refused).fails(wire.CodeTokenRequired)
	equal(t, "fenced", wire.Fenced{Fenced: true, Required: true}, decode[wire.Fenced](s.do("GET", "/v1/fenced/k", "")), "Read")

	a := s.acquire("k", "A")
	revoked := decode[wire.Changed](s.do("POST", "/v1/revoke/k", "").is(200, wire.Applied))
	if revoked.Code != "revoked" || revoked.Holder != "A" || revoked.Token != a.Token || revoked.MaxToken <= a.Token {
		t.Errorf("revoked %+v", revoked)
	}
	s.do("PUT", "/v1/kv/k", "v", "Fence-Token: 1").is(409, wire.Refused).fails(wire.CodeStaleOwner)
}

// If this fails, an operator who revokes a stuck worker can hit the healthy one that took over.
func TestRevokeWithToken(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	s.do("POST", "/v1/revoke/k?token=1", "", "Idempotency-Key: r").is(200, wire.Applied)
	s.acquire("k", "B")
	s.do("POST", "/v1/revoke/k?token=1", "", "Idempotency-Key: r").is(200, wire.Replayed)
	for _, token := range []string{"0", "1", "3"} {
		s.do("POST", "/v1/revoke/k?token="+token, "").is(409, wire.Refused).fails(wire.CodeLockChanged)
	}
	if a := s.do("POST", "/v1/revoke/k?token=2", "").is(200, wire.Applied); decode[wire.Changed](a).Holder != "B" {
		t.Error("B had already lost the lock")
	}
}

func TestSeal(t *testing.T) {
	s := newSite(t)
	s.do("GET", "/v1/requests/k?id=lost", "").is(404, "").fails(wire.CodeRequestNotFound)
	fate := decode[wire.Fate](s.do("POST", "/v1/seal/k?id=lost", "").is(200, wire.Applied).has("Idempotency-Key", "lost"))
	equal(t, "fate", wire.Fate{Scope: "k", RequestID: "lost", State: wire.RequestSealed, Op: "seal", Revision: 1}, fate, "Read")
	s.do("PUT", "/v1/kv/k", "v", "Idempotency-Key: lost").is(409, wire.Refused).fails(wire.CodeRequestSealed)
	s.do("PUT", "/v1/kv/k", "v", "Idempotency-Key: done").is(201, wire.Applied)
	fate = decode[wire.Fate](s.do("POST", "/v1/seal/k?id=done", "").is(200, wire.Replayed))
	if fate.State != wire.RequestApplied || fate.Version != 1 {
		t.Errorf("fate %+v", fate)
	}
}

func TestLocksPage(t *testing.T) {
	s := newSite(t)
	for _, r := range []string{"a/1", "a/2", "b"} {
		s.acquire(r, "A")
	}
	s.do("POST", "/v1/require/a/0", "").is(200, wire.Applied)
	page := decode[wire.Locks](s.do("GET", "/v1/locks?prefix=a/&limit=1", ""))
	if len(page.Locks) != 1 || page.Locks[0].Resource != "a/1" || page.Next != "a/1" || page.Locks[0].RemainingMs != 10_000 {
		t.Errorf("page %+v", page)
	}
	page = decode[wire.Locks](s.do("GET", "/v1/locks?prefix=a/&limit=1&after=a/1", ""))
	if len(page.Locks) != 1 || page.Locks[0].Resource != "a/2" || page.Next != "" {
		t.Errorf("page %+v", page)
	}
	if page = decode[wire.Locks](s.do("GET", "/v1/locks?all=true", "")); len(page.Locks) != 4 || page.Locks[0].Held || !page.Locks[0].Required {
		t.Errorf("page %+v", page)
	}
}

// If this fails, somebody who pages or polls skips evidence without knowing it.
func TestDecisionsPage(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	refuse := func(n int) {
		for range n {
			s.do("PUT", "/v1/kv/k", "v").is(428, wire.Refused)
		}
	}
	check := func(query string, next, missed uint64, want ...uint64) {
		t.Helper()
		page := decode[wire.Decisions](s.do("GET", "/v1/decisions?"+query, "").is(200, ""))
		var got []uint64
		for _, d := range page.Decisions {
			got = append(got, d.Seq)
		}
		if !slices.Equal(got, want) || page.Next != next || page.Missed != missed {
			t.Errorf("%s: %v, next %d, missed %d; want %v, %d, %d", query, got, page.Next, page.Missed, want, next, missed)
		}
	}
	refuse(3)
	s.acquire("other", "B")
	check("code=granted,token_required", 0, 0, 5, 4, 3, 2, 1)
	check("code=token_required&limit=2", 3, 0, 4, 3)
	check("code=token_required&limit=2&before=3", 0, 0, 2)
	check("outcome=applied", 0, 0, 5, 1)
	check("outcome=refused&after=2", 0, 0, 4, 3)
	check("after=9", 0, 0)
	check("before=0", 0, 0)
	refuse(fsm.MaxEvents - 1) // pushes out 2 and 3, although 1 is older
	check("after=0&before=6&limit=1", 5, 0, 5)
	check("after=0&before=5", 0, 2, 4, 1)
	check("after=2&outcome=applied", 0, 1, 5)
}
