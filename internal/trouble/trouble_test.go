package trouble

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// newLog returns a log, and a function that checks what it has got since the last check.
func newLog(t *testing.T) (hclog.Logger, func(want ...string)) {
	var out strings.Builder
	return hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true}), func(want ...string) {
		t.Helper()
		synctest.Wait()
		var got []string
		for line := range strings.Lines(out.String()) {
			got = append(got, strings.Join(strings.Fields(line), " "))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("log (-want +got):\n%s", diff)
		}
		out.Reset()
	}
}

// If this fails, a condition floods the log, or an operator doesn't learn that it lasts or has ended.
func TestConditionIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, expect := newLog(t)
		s := NewSet(nil)
		for range 11 * 60 {
			s.Report(log, Member, "n2", "member", "n2")
			time.Sleep(time.Second)
		}
		s.Report(log, Member, "n3", "member", "n3")
		expect("[WARN] this leader can't reach a member: member=n2",
			"[WARN] still: this leader can't reach a member: member=n2 for=10m0s times=601",
			"[WARN] this leader can't reach a member: member=n3")
		s.End(Member, "n2")
		s.End(Member, "n2")
		expect("[INFO] ended: this leader can't reach a member: member=n2 for=10m59s times=660")
		if got := s.Current(); len(got) != 1 || got[0] != (Condition{Member, "n3", 0}) {
			t.Errorf("current: %v, want only n3", got)
		}
		time.Sleep(quiet)
		expect("[INFO] ended: this leader can't reach a member: member=n3 for=0s times=1")
	})
}

// If this fails, the first reason hides the real one, or an error that names a random port floods the log.
func TestNewReasonsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, expect := newLog(t)
		s := NewSet(nil)
		for i := range 100 {
			s.Check(log, FreeSpace, "", fmt.Errorf("e%d", i/2))
		}
		const line = "[WARN] can't measure the free space: error="
		expect(line+"e0", line+"e1", line+"e2", line+"e3")
	})
}

// If this fails, Raft floods the log, or its line about one member hides that about another.
func TestLoggerFoldsRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to, expect := newLog(t)
		stopped := make(chan struct{})
		log := NewLogger(to, stopped)
		type server struct{ id string }
		for i := range 10 {
			log.Error("no call", "peer", server{"n2"}, "pause", time.Duration(i), "error", fmt.Errorf("e%d", i/9))
			log.Info("candidate", "term", i/5)
		}
		log.Error("no call", "peer", server{"n3"}, "error", errors.New("e"))
		expect("[ERROR] no call: peer={n2} pause=0s error=e0", "[INFO] candidate: term=0", "[INFO] candidate: term=1",
			"[ERROR] no call: peer={n2} pause=9ns error=e1",
			"[ERROR] no call: peer={n3} error=e")
		close(stopped)
		time.Sleep(quiet)
		expect()
	})
}
