package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program can't see which servers came and went.
func TestHistoryWithLeasedKeys(t *testing.T) {
	for level, s := range map[int]*site{2: newSite(t), 3: newSiteAtLevel3(t)} {
		first := s.commit("a=1")
		s.mustPutTTL("app/server", "up")
		for _, c := range []struct {
			query  string
			listed bool
		}{
			{"", false},
			{"&leased", true},
			{"&leased=false", false},
		} {
			want := []string{": add a"}
			if c.listed {
				want = []string{": add server", ": add a"}
			}
			_, lines := s.changes(c.query)
			equal(t, fmt.Sprint("history at level ", level, c), want, lines)
			diff := decode[wire.Diff](s.do("GET", fmt.Sprint("/v1/diff?prefix=app/&from=", first, c.query), "").is(200, ""))
			equal(t, fmt.Sprint("keys of the diff at level ", level, c), len(want)-1, len(diff.Keys))
		}
		s.do("GET", "/v1/history?prefix=app/&leased=maybe", "").fails(wire.CodeInvalidRequest)
	}
}

// If this fails, a history that has lost leased values claims to be complete, or hides older changes.
func TestHistoryWithGapOfLeasedValues(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.commit("flag=off", "Change-Reason: first")
	for i := range 30 {
		s.mustPutTTL("app/flag", fmt.Sprint(i))
	}
	page, lines := s.changes("&leased")
	equal(t, "oldest change", "first: add flag", lines[len(lines)-1])
	equal(t, "complete", false, page.Complete)
	const diff = "/v1/diff?prefix=app/&leased&from="
	s.do("GET", fmt.Sprint(diff, page.CompleteFrom), "").is(200, "")
	s.do("GET", fmt.Sprint(diff, page.CompleteFrom-1), "").fails(wire.CodeCompacted)
	_, older := s.changes("&leased&before=", page.CompleteFrom)
	equal(t, "page that begins in the gap", []string{": update flag", "first: add flag"}, older)
}

// If this fails, a server that the store has forgotten seems never to have been there.
func TestHistoryWithForgottenLeasedKey(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.commit("a=1")
	s.mustPutTTL("app/server", "up")
	s.node.pass(5 * time.Second)
	page, lines := s.changes("&leased")
	equal(t, "changes", []string{"the lease has ended: delete server", ": add server", ": add a"}, lines)
	equal(t, "complete", true, page.Complete)
	s.node.pass(fsm.ExpiredKeptMs * time.Millisecond)
	page, _ = s.changes("&leased")
	equal(t, "complete once it is forgotten", false, page.Complete)
}
