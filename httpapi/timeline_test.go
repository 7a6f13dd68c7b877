package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func (s *site) timeline(target string, headers ...string) wire.Timeline {
	s.t.Helper()
	return decode[wire.Timeline](s.do("GET", wire.RouteTimeline+target, "", headers...).is(200, ""))
}

func eventLines(page wire.Timeline) (lines []string) {
	for _, e := range page.Events {
		lines = append(lines, fmt.Sprintf("%s %d x%d", e.Code, e.Token, e.Count))
	}
	return lines
}

func leaseLines(page wire.Timeline) (lines []string) {
	for _, l := range page.Leases {
		lines = append(lines, l.Holder+" "+l.State)
	}
	return lines
}

// If this fails, the console tells an incident in the wrong order, or leaves a part out.
func TestTimeline(t *testing.T) {
	s := newSite(t)
	s.acquire("app/", "A")
	s.do("POST", "/v1/txn", `{"resource":"app/","tokens":[1],"ops":[{"op":"put","key":"app/k","value":"1"},{"op":"put","key":"app/k2","value":"1"}]}`).is(200, wire.Applied)
	s.node.pass(time.Hour)
	s.acquire("app/k", "B")
	s.do("PUT", "/v1/kv/app/k", "", "Fence-Token: 2").is(200, wire.Applied)
	for range 3 {
		s.do("PUT", "/v1/kv/app/k", "", "Fence-Token: 1").fails(wire.CodeStaleOwner)
	}
	s.do("DELETE", "/v1/kv/app/k", "", "Fence-Token: 2").is(200, wire.Applied)

	want := []string{"granted 1 x1", "written 1 x1", "expired 1 x1", "granted 2 x1", "written 2 x1", "stale_owner 1 x3", "deleted 2 x1"}
	page := s.timeline("app/k")
	equal(t, "events", want, eventLines(page))
	equal(t, "leases", []string{"A expired", "B held"}, leaseLines(page))
	equal(t, "reach", wire.Reach{}, page.Reach)
	equal(t, "transaction under the prefix", "written 1 x2", eventLines(s.timeline("app/"))[1])
	equal(t, "events after 1970", len(want), s.timeline("app/k?until=1").Later)

	page = s.timeline("app/k?limit=1")
	paged := eventLines(page)
	for page.Next != "" {
		page = s.timeline("app/k?limit=1&before=" + page.Next)
		paged = append(eventLines(page), paged...)
	}
	equal(t, "pages", want, paged)
	equal(t, "forward again", want[1:2], eventLines(s.timeline("app/k?limit=1&before="+page.Previous)))
	s.do("GET", "/v1/timeline/app/k?before=7", "").fails(wire.CodeInvalidRequest)
}

// If this fails, a write that never happened is reported to have taken effect, or the reverse.
func TestTimelineKeepsResendsApart(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	s.do("PUT", "/v1/kv/k", "", "Fence-Token: 1", "Idempotency-Key: first").is(201, wire.Applied)
	s.do("POST", "/v1/revoke/k", "").is(200, wire.Applied)
	for _, id := range []string{"first", "first", "second", "third", "first"} {
		s.do("PUT", "/v1/kv/k", "", "Fence-Token: 1", "Idempotency-Key: "+id)
	}
	want := []string{"stale_owner 1 x2", "stale_owner 1 x2", "stale_owner 1 x1"}
	equal(t, "refusals", want, eventLines(s.timeline("k"))[3:])
}

// If this fails, forgotten history looks like a time in which nothing happened.
func TestTimelineSaysWhatIsForgotten(t *testing.T) {
	s := newSite(t)
	s.acquire("k", "A")
	for range 20 {
		s.node.pass(time.Millisecond)
		s.do("PUT", "/v1/kv/k", "", "Fence-Token: 1")
	}
	page := s.timeline("k")
	equal(t, "reach", wire.Reach{Writes: page.Events[1].At}, page.Reach)

	s.node.mu.Lock()
	for i := range fsm.MaxEvents {
		name := fmt.Sprintf("%032x", i)
		s.node.apply(fsm.NewCommand(fsm.Request{ID: name}, &fsm.Acquire{Resource: name, Holder: "B", LeaseID: name, TTLMs: 60000}))
	}
	s.node.mu.Unlock()
	page = s.timeline("k")
	if page.Reach.Locks == "" || page.Reach.Refusals != "" {
		t.Errorf("only lock events are forgotten, but the reach is %+v", page.Reach)
	}
	equal(t, "lease without its grant", []string{"A held"}, leaseLines(page))
}

// If this fails, a key that has expired elsewhere makes a complete timeline look partial.
func TestTimelineOutlastsOtherPrefixes(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.acquire("app/", "A")
	s.mustPutTTL("live/a", "up")
	s.node.pass(time.Minute)
	s.node.pass(time.Hour)
	s.acquire("app/", "B")
	equal(t, "reach", wire.Reach{}, s.timeline("app/").Reach)
}

// If this fails, the timeline of a key reveals locks and restores beyond the caller's prefix.
func TestTimelineKeepsToRights(t *testing.T) {
	g := newGuarded(t)
	g.as("ops", "POST", "/v1/acquire/app/", `{"holder":"hidden","ttlMs":60000}`).is(201, wire.Applied)
	equal(t, "leases for bill", nil, leaseLines(g.timeline("app/bill/x", g.bearer("bill"))))
	g.as("ops", "POST", "/v1/restore", g.as("ops", "GET", "/v1/backup", "").body, "Change-Reason: hidden").is(200, wire.Applied)

	page := g.timeline("app/bill/x", g.bearer("ops"))
	equal(t, "leases for ops", []string{"hidden restored"}, leaseLines(page))
	equal(t, "reach of writes", page.Events[1].At, page.Reach.Writes)
	a := g.as("bill", "GET", "/v1/timeline/app/bill/x", "")
	equal(t, "events for bill", []string{"restored 0 x1"}, eventLines(decode[wire.Timeline](a)))
	for _, secret := range []string{"hidden", "ops", "keysAdded"} {
		if strings.Contains(a.body, secret) {
			t.Errorf("bill sees %q in %s", secret, a.body)
		}
	}
}
