package rollout

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// exampleLog has the changes 5, 9, 12 and 14 of app/, the newest three minutes ago.
func exampleLog() changeLog {
	change := func(revision uint64, age time.Duration, action string, keys ...string) wire.TreeChange {
		c := wire.TreeChange{Revision: revision, At: wire.FormatTime(time.Now().Add(-age).UnixMilli())}
		for _, key := range keys {
			c.Keys = append(c.Keys, wire.ChangedKey{Key: key, Action: action})
		}
		return c
	}
	changes := []wire.TreeChange{
		change(14, 3*time.Minute, wire.ActionDelete, "app/db/pool"),
		change(12, time.Hour, wire.ActionUpdate, "app/web/log"),
		change(9, 3*time.Hour, wire.ActionUpdate, "app/web/mode"),
		change(5, 72*time.Hour, wire.ActionAdd, "app/db/pool", "app/web/log", "app/web/mode", "app/web/rps"),
	}
	return func(string) []wire.TreeChange { return changes }
}

// If this fails, on-call believes that a failing canary still has the previous values, or looks at the wrong key.
func TestMissingChanges(t *testing.T) {
	type report = wire.ConsumerReport
	synctest.Test(t, func(t *testing.T) {
		status := &wire.RolloutStatus{Prefix: "app/", Revision: 14}
		for name, test := range map[string]struct {
			report report
			want   string
		}{
			"a refusal keeps the old values": {report{Revision: 12, Running: 9}, "app/web/log (60m ago)"},
			"a sick canary has the change":   {report{Revision: 12, Running: 9, Sick: true}, "none"},
			"it was held back when healthy":  {report{Revision: 12, Running: 9, RunningHeld: []uint64{9}, Sick: true}, "none"},
			"it is sick, and held back":      {report{Revision: 12, Held: []uint64{9}, Running: 5, Sick: true}, "app/web/mode (3h ago)"},
			"its first checks fail":          {report{State: wire.ConsumerTrying, Revision: 12, Running: 5, CheckFailure: "500"}, "none"},
			"it lacks two changes":           {report{Running: 5}, "app/web/log and 1 more (60m ago)"},
			"it lacks another layer's":       {report{Running: 14, RunningHeld: []uint64{13}}, "unknown"},
			"it has died":                    {report{State: wire.ConsumerLost, Revision: 12, Running: 9}, ""},
		} {
			test.report.Prefixes = []string{"app/web/"}
			if got := exampleLog().describeMissing(status, &wire.Consumer{ConsumerReport: test.report}); got != test.want {
				t.Errorf("%s: got %q, want %q", name, got, test.want)
			}
		}
		var unreadable changeLog = func(string) []wire.TreeChange { return nil }
		if got := unreadable.describeMissing(status, &wire.Consumer{Running: 9}); got != "unknown" {
			t.Errorf("without a history: got %q, want unknown", got)
		}
	})
}

// If this fails, status names a change by words that on-call can't find in a diff or a chat.
func TestDescribeChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := wire.FormatTime(time.Now().Add(-90 * time.Second).UnixMilli())
		for _, test := range []struct {
			revision     uint64
			reason, want string
		}{
			{9, "faster", "app/web/mode, written 90s ago by ci: faster"},
			{14, "", "app/db/pool, deleted 90s ago by ci"},
			{5, "", "app/db/pool, app/web/log, app/web/mode and 1 more, written 90s ago by ci"},
			{3, "", "keys under app/, written 90s ago by ci"},
			{9, "rollback of revision 7: too fast", "app/web/mode, rolled back 90s ago by ci: too fast"},
			{9, "rollback to revision 5: it was aborted", "app/web/mode, rolled back 90s ago by ci"},
		} {
			got := exampleLog().describe(wire.SuspectChange{Prefix: "app/", Revision: test.revision, At: at, Author: "ci", Reason: test.reason})
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		}
	})
}
