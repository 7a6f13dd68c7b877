package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// newDatedSite returns a site in a synctest bubble, and a function that lets time pass for both the
// handler and the leader. It starts on 24 November 2025 at 16:00:00.
func newDatedSite(t *testing.T) (s *site, pass func(time.Duration)) {
	s = newSite(t)
	s.node.clockMs = 0
	<-time.After(time.Until(time.UnixMilli(fakeStartMs)))
	return s, func(d time.Duration) {
		<-time.After(d)
		s.node.pass(d)
	}
}

// If this fails, tools that compare Last-Modified keep an old value, or reload without a reason.
func TestLastModified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, pass := newDatedSite(t)
		is := func(what, query, clock string) {
			t.Helper()
			for _, method := range []string{"GET", "HEAD"} {
				got := s.do(method, "/v1/kv/k"+query, "").is(200, "").header.Get("Last-Modified")
				equal(t, method+" of "+what, "Mon, 24 Nov 2025 "+clock+" GMT", got)
			}
		}
		pass(900 * time.Millisecond)
		first := decode[wire.Written](s.do("PUT", "/v1/kv/k", "1"))
		pass(59 * time.Second)
		is("a new value", "", "16:00:00")
		pass(time.Second)
		is("a value after a minute", "", "16:00:01")
		pass(time.Hour)
		s.do("PUT", "/v1/kv/other", "1")
		is("a value after an hour", "", "16:00:01")

		backup := s.do("GET", "/v1/backup", "").body
		s.do("PUT", "/v1/kv/k", "2")
		is("the next value", "", "17:01:00")
		is("the earlier value", fmt.Sprint("?revision=", first.Revision), "16:00:01")
		pass(time.Hour)
		s.do("POST", "/v1/restore", backup).is(200, wire.Applied)
		is("a restored value", "", "18:01:00")
		pass(time.Minute)
		is("a restored value after a minute", "", "18:01:01")

		s.node.wallOffset = -5 * time.Hour
		s.do("PUT", "/v1/kv/k", "3")
		is("a value from a clock that is behind", "", "13:02:01")
		s.node.wallOffset = 5 * time.Hour
		s.do("PUT", "/v1/kv/k", "4")
		is("a value from a clock that is ahead", "", "23:02:00")
	})
}

// Two values can have one date. If a date counted as a condition, a reader would keep an old value,
// and a writer would overwrite one that it has never seen.
func TestDatesAreNoConditions(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/k", "1")
	date := s.do("GET", "/v1/kv/k", "").header.Get("Last-Modified")
	s.do("PUT", "/v1/kv/k", "2")
	s.do("PUT", "/v1/kv/k", "3", "If-Unmodified-Since: "+date).is(400, wire.NotApplied).fails(wire.CodeInvalidRequest)
	equal(t, "value", "2", s.do("GET", "/v1/kv/k", "", "If-Modified-Since: "+date).is(200, "").body)
}

// If this fails, Telegraf can keep an old configuration for ever. The test polls like Telegraf, which
// learns the date only from the first HEAD after it has loaded the value.
func TestPollerEndsWithLastValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, pass := newDatedSite(t)
		r := rand.New(rand.NewPCG(1, 2))
		s.do("PUT", "/v1/kv/k", "0")
		written, loaded, known := 0, "0", ""
		poll := func() {
			switch date := s.do("HEAD", "/v1/kv/k", "").header.Get("Last-Modified"); {
			case known == "":
				known = date
			case known != date:
				loaded, known = s.do("GET", "/v1/kv/k", "").body, ""
			}
		}
		for round := range 100 {
			interval := pick(r, []time.Duration{200 * time.Millisecond, time.Second, 30 * time.Second})
			for range 1 + r.IntN(4) {
				s.node.wallOffset = pick(r, []time.Duration{0, 0, -time.Second, -20 * time.Second, 20 * time.Second})
				written++
				s.do("PUT", "/v1/kv/k", strconv.Itoa(written))
				pass(interval)
				poll()
			}
			for range 3 {
				pass(30 * time.Second)
				poll()
			}
			if loaded != strconv.Itoa(written) {
				t.Fatalf("round %d: the poller has value %s, and the store has %d", round, loaded, written)
			}
		}
	})
}
