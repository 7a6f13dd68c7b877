//go:build linux

package system

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, operators are woken for nothing, or not woken when they should be.
func TestMetrics(t *testing.T) {
	remote := filepath.Join(t.TempDir(), "remote")
	c := harness.Start(t, 3, harness.Steady, "--audit-log", "-", "--allow-hosts", "kv.example", "--insecure-allow-plaintext",
		"--backup-dir", t.TempDir(), "--backup-interval", "5s", "--backup-command", "cp {} '"+remote+"/'")
	c.Leader().Send(t, "PUT", "/v1/kv/worth-a-backup", nil, nil)
	t.Run("a backup counts once it is copied", func(t *testing.T) { checkBackupMetrics(t, c.Nodes[0], remote) })
	t.Run("a scraper may use an allowed name", func(t *testing.T) { checkAllowedHosts(t, c.Nodes[0]) })
	t.Run("each event counts once in the cluster", func(t *testing.T) { checkCounters(t, c) })
	t.Run("conventions", func(t *testing.T) {
		page := c.Leader().Send(t, "GET", "/metrics", nil, nil).Body
		if problems, err := promlint.New(bytes.NewReader(page)).Lint(); err != nil || len(problems) > 0 {
			t.Error(problems, err)
		}
	})
	t.Run("a write is measured at each stage", func(t *testing.T) { checkHistograms(t, c) })
	t.Run("lag and elections", func(t *testing.T) { checkRaftMetrics(t, c) })
}

// checkBackupMetrics expects a node that copies its backups to remote, which does not exist yet.
func checkBackupMetrics(t *testing.T, n *harness.Node, remote string) {
	const lastSuccess = "backup_last_success_timestamp_seconds"
	harness.Await(t, "the first attempt at a backup", func() bool {
		now := metricSums(t, n)
		return now["backup_failures_total"] > 0 || now[lastSuccess] > 0
	})
	if metricSums(t, n)[lastSuccess] > 0 {
		t.Fatal("a backup counts although it was not copied")
	}
	if err := os.Mkdir(remote, 0o700); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "a backup that counts", func() bool { return metricSums(t, n)[lastSuccess] > 0 })
	if copies, err := filepath.Glob(filepath.Join(remote, "fencekv-"+n.Name+"-*.fksnap")); len(copies) == 0 {
		t.Error("the backup has no copy", err)
	}
}

func checkAllowedHosts(t *testing.T, n *harness.Node) {
	for host, want := range map[string]int{"kv.example:8700": http.StatusOK, "other.example:8700": http.StatusMisdirectedRequest} {
		request, err := http.NewRequestWithContext(t.Context(), "GET", n.Endpoint()+wire.RouteMetrics, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Host = host
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("%s: status %d, want %d", host, answer.StatusCode, want)
		}
	}
}

func checkCounters(t *testing.T, c *harness.Cluster) {
	const issued, enforced, stale = "tokens_issued_total", "tokens_enforced_total", `refusals_total{code="stale_owner"}`
	n := c.Others(c.Leader())[0] // so that all requests are forwarded
	before := metricSums(t, c.Nodes...)
	if _, ok := before[stale]; !ok {
		t.Errorf("%s is missing before the first refusal", stale)
	}
	type counts = map[string]float64
	rose := func(step string, want counts) {
		t.Helper()
		after, got := metricSums(t, c.Nodes...), counts{}
		for name, value := range after {
			for _, prefix := range []string{"tokens_", "leases_", "refusals_", "replays_"} {
				if strings.HasPrefix(name, prefix) && value != before[name] {
					got[name] = value - before[name]
				}
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("after %s (-want +got):\n%s", step, diff)
		}
		before = after
	}

	old := harness.Decode[wire.Granted](t, n.Acquire(t, "a", nil, wire.Acquire{Holder: "A", TTLMs: 1000, Fence: "write"}))
	harness.Await(t, "the end of the lease", func() bool { return metricSums(t, c.Nodes...)["leases_expired_total"] > 0 })
	rose("a lease that ran out unused", counts{issued: 1, "leases_expired_total": 1})

	token := harness.Header{wire.HeaderToken: strconv.FormatUint(old.Token, 10)}
	first := token.With(wire.HeaderRequestID, "first")
	n.Put(t, "a", "1", first)
	n.Put(t, "a", "1", first)
	n.Put(t, "a", "2", token)
	rose("two writes and a resend", counts{enforced: 1, "replays_total": 1})

	held := harness.Decode[wire.Granted](t, n.Acquire(t, "a", nil, wire.Acquire{Holder: "B", TTLMs: 600_000, WaitMs: 50}))
	rose("the next grant", counts{issued: 1, enforced: 1})

	n.Put(t, "a", "3", token)
	n.Acquire(t, "a", nil, wire.Acquire{Holder: "C", TTLMs: 1000, WaitMs: 50})
	rose("a late write and a wait in vain", counts{stale: 1, `refusals_total{code="lock_held"}`: 1})

	n.Put(t, "a", "1", first)
	n.Send(t, "GET", "/v1/kv/missing?wait=10ms", harness.Header{"If-None-Match": `"1"`}, nil)
	n.Send(t, "POST", "/v1/txn?dry-run", nil, wire.Txn{})
	n.Release(t, "a", nil, held.LeaseID)
	rose("a late resend, a read, a dry run and a release", counts{})

	for labels, want := range (counts{
		`{method="PUT",route="/v1/kv/"}`:       6, // one was for the backup
		`{method="POST",route="/v1/acquire/"}`: 1, // two more asked to wait
		`{method="GET",route="/v1/kv/"}`:       0, // a long poll
	}) {
		if got := before["request_duration_seconds_count"+labels]; got != want {
			t.Errorf("%v requests with %s were measured, want %v", got, labels, want)
		}
	}
}

func checkHistograms(t *testing.T, c *harness.Cluster) {
	leader := c.Leader()
	before := metricSums(t, leader)
	leader.Put(t, "b", "1", nil)
	after := metricSums(t, leader)
	for _, stage := range []string{"proposal", "log_write", "apply"} {
		if name := stage + "_duration_seconds_sum"; after[name] <= before[name] {
			t.Errorf("%s stayed at %v", name, after[name])
		}
	}
}

func checkRaftMetrics(t *testing.T, c *harness.Cluster) {
	leader := c.Leader()
	others := c.Others(leader)
	lag := func(n *harness.Node) float64 {
		return metricSums(t, leader)[`member_lag_entries{member="`+n.Name+`"}`]
	}
	others[0].Kill()
	for range 10 {
		leader.Put(t, "b", "2", nil)
	}
	if got := lag(others[0]); got < 10 {
		t.Errorf("a node that missed 10 writes lags by %v", got)
	}
	others[0].Start()
	others[0].AwaitReady()
	harness.Await(t, "the end of all lag", func() bool { return lag(others[0])+lag(others[1]) == 0 })
	restarted := metricSums(t, others[0])
	for name, want := range map[string]float64{"tokens_issued_total": 0, "leader_changes_total": 0, "has_leader": 1, "voters": 3} {
		if got := restarted[name]; got != want {
			t.Errorf("%s is %v after a restart, want %v", name, got, want)
		}
	}

	before := metricSums(t, others...)
	leader.Kill()
	harness.Await(t, "an election and a new leader in the metrics", func() bool {
		now := metricSums(t, others...)
		return now["elections_total"] > before["elections_total"] && now["leader_changes_total"] >= before["leader_changes_total"]+2
	})
	others[0].Kill()
	harness.Await(t, "the last node to miss its leader", func() bool { return metricSums(t, others[1])["has_leader"] == 0 })
}

// metricSums adds up each series over some nodes. The names lack the prefix fencekv_.
func metricSums(t *testing.T, nodes ...*harness.Node) map[string]float64 {
	t.Helper()
	sums := map[string]float64{}
	for _, n := range nodes {
		for name, value := range n.Metrics(t) {
			sums[name] += value
		}
	}
	return sums
}
