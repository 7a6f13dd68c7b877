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

// If this fails, on-call takes a consumer for one that has the newest values, or looks at the wrong key.
func TestDescribeLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := wire.FormatTime(time.Now().Add(-3 * time.Minute).UnixMilli())
		lacks := []wire.Lack{
			{Why: "waits for a canary", Keys: []string{"app/a", "app/b", "app/c"}, MoreKeys: 2, At: at},
			{Why: "refused", Keys: []string{"app/d"}, At: at},
		}
		for want, c := range map[string]wire.Consumer{
			"app/a and 4 more (3m ago): waits for a canary; app/d (3m ago): refused": {State: wire.ConsumerWaiting, Lacks: lacks},
			"none": {State: wire.ConsumerRefused, Sick: true},
			"":     {State: wire.ConsumerWaiting}, // as after a restore, whose keys are not known
		} {
			if got := describeLacks(&c); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

// If this fails, people give a program more time although it has long responded with an error, or get no hint for a slow one.
func TestOnlySlowStartGetsMoreTime(t *testing.T) {
	for detail, want := range map[string]bool{
		"HTTP status 500": false, "HTTP status 404": false, "HTTP Error 500: Internal Server Error": false,
		"curl: (22) The requested URL returned error: 500": false,
		"HTTP status 503": true, "connection refused": true, "no result within 1m0s": true, "exit status 1": true,
	} {
		c := wire.Consumer{State: wire.ConsumerRefused, Sick: true, Running: 1, Revision: 2, Reason: "fails its health check: " + detail}
		if got := mayStillBeStarting(c); got != want {
			t.Errorf("%s: got %t, want %t", detail, got, want)
		}
	}
}
