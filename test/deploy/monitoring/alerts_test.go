//go:build linux

package monitoring

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/deploy/machine"
)

const (
	minutes = 65 // that promtool plays through; more than any rule waits
	day     = 86400
)

// fault changes some of the scraped series of a healthy cluster.
type fault struct {
	alert  string // name and severity of the only alert that must fire; empty for none
	nodes  int    // how many are affected
	series string // a regular expression
	change func(*series)
}

func faults() map[string]fault {
	set := func(value float64) func(*series) { return func(s *series) { s.start, s.step = value, 0 } }
	rise := func(perMinute float64) func(*series) { return func(s *series) { s.step = perMinute } }
	remove := func(s *series) { s.absent = true }
	vanish := func(s *series) { s.vanishes = true }
	return map[string]fault{
		"a pod vanishes":      {"NodeMissing warning", 1, ".", vanish},
		"all pods vanish":     {"ClusterMissing critical", 3, ".", vanish},
		"a replica, no voter": {"NodeMissing warning", 1, `fencekv_replica"`, set(1)},
		"healthy":             {},
		"no quorum":           {"NoLeader critical", 3, "has_leader|can_commit", set(0)},
		"no commits":          {"CannotCommit critical", 3, "can_commit", set(0)},
		"no metrics":          {"NoLeader critical", 3, "fencekv_", remove},
		"node down":           {"NodeDown warning", 1, `"up"`, set(0)},
		"second cluster":      {"TwoClusters critical", 1, "troubles.*(stray|other-cluster)", set(1)},
		"voters differ":       {"TwoClusters critical", 1, "troubles.*differ", set(1)},
		"emptied directory":   {"FilesLost critical", 1, "troubles.*files-lost", set(1)},
		"two leaders":         {"TwoClusters critical", 1, "raft_leads", set(1)},
		"partition":           {"NodeCutOff warning", 1, "has_leader", set(0)},
		"many elections":      {"LeaderFlapping warning", 3, "leader_changes", rise(1)},
		"rolling restarts":    {"", 3, "leader_changes", rise(0.2)},
		"one falls behind":    {"NodeLagging warning", 2, "applied_index", rise(1)},
		"many writes":         {"", 3, "applied_index", rise(1e6)},
		"overload":            {"RequestsFailing critical", 1, "problems.*overloaded", rise(600)},
		"contended locks":     {"", 3, "lock_held", rise(600)},
		"slow disk":           {"DiskSlow warning", 1, `log_write.*le="0\.`, rise(0)},
		"disk fills":          {"DiskFilling warning", 1, "storage_free", func(s *series) { s.step = -s.start / 120 }},
		"disk full":           {"DiskLow critical", 1, "storage_low", set(1)},
		"snapshots fail":      {"SnapshotsFailing warning", 1, "snapshot_failures", rise(1)},
		"no snapshot fits":    {"SnapshotsFailing warning", 1, `troubles.*"snapshot"`, set(1)},
		"backups stop":        {"BackupOld warning", 1, "backup_last", rise(0)},
		"backups are off":     {"NoBackups warning", 3, "fencekv_backup", remove},
		"one makes backups":   {"", 2, "fencekv_backup", remove},
		"clock jumps":         {"ClockStepped warning", 1, "clock_steps", rise(1)},
		"certificate ends":    {"CertificateEnding warning", 1, "certificate_end", set(20 * day)},
		"certificate ended":   {"CertificateEnding critical", 1, "certificate_end", set(0)},
		"secret expires":      {"CredentialExpiring warning", 3, "credential_expiry", set(10 * day)},
		"issuer is away":      {"IssuerFailing warning", 1, "issuer_fetch", rise(0.1)},
		"pinned keys rotate":  {"LoginsRefused warning", 1, "logins_total.*refused", rise(0.1)},
		"half an upgrade":     {"MixedVersions warning", 1, "build_info", func(s *series) { s.labels["version"] = "next" }},
		"a complete upgrade":  {"", 3, "build_info", func(s *series) { s.labels["version"] = "next" }},
		"plain text":          {"Unprotected warning", 1, "insecure", set(1)},
		"late writes":         {"LateWrites warning", 1, "late_writes", rise(1)},
		"a pipeline dies":     {"RolloutStuck warning", 3, "rollouts_stuck", set(1)},
		"a refused change":    {"ChangeRefused critical", 3, `change_state.*"refused"`, set(1)},
		"a consumer lags":     {"ConsumersBehind warning", 3, `consumers.*"lagging"`, set(1)},
		"one drops out":       {"ConsumersBehind warning", 3, `consumers.*"dropped"`, set(1)},
		"a job is overdue":    {"JobOverdue warning", 3, `job_problem.*"overdue"`, set(1)},
		"an old job record":   {"", 1, `job_problem.*"overdue"`, set(1)},
		"a damaged record":    {"JobOverdue warning", 3, `job_problem.*"invalid"`, set(1)},
		"a job hangs":         {"JobRunsLong warning", 3, `job_problem.*"overrun"`, set(1)},
		"a run fails":         {"", 3, `job_problem.*"failed"`, set(1)},
		"large store":         {"LimitNear warning", 3, "size_limit", set(1)},
		"many locks":          {"LimitNear warning", 3, `fencekv_locks"`, set(900_000)},
		"many waiters":        {"LimitNear warning", 3, `fencekv_waiters"`, set(90_000)},
		"many connections":    {"LimitNear warning", 1, `fencekv_connections"`, set(1e6)},
		"many watchers":       {"LimitNear warning", 1, `fencekv_watchers"`, set(1e6)},
		"short memory":        {"RequestWindowShort warning", 3, "request_window", set(20)},
		"log hangs":           {"LogLinesDropped warning", 1, "log_lines", rise(1)},
		"audit log hangs":     {"LogLinesDropped warning", 1, "audit_lines", rise(1)},
		"audit log is full":   {"LogLinesDropped warning", 1, "troubles.*audit-log", set(1)},
		"quota of bytes":      {"QuotaNear warning", 3, `fencekv_prefix_bytes"`, set(1e9)},
		"quota of keys":       {"QuotaNear warning", 3, `fencekv_prefix_keys"`, set(900)},
		"quota of rollouts":   {"QuotaNear warning", 3, `fencekv_prefix_rollout_bytes"`, set(1e9)},
		"quota of locks":      {"QuotaNear warning", 3, `fencekv_prefix_lock_bytes"`, set(1e9)},
	}
}

// checkAlerts gives promtool one copy of the cluster for each fault, all at once. So the test also
// fails if a rule mixes up clusters.
func checkAlerts(t *testing.T, healthy []series) {
	type object = map[string]any
	rules := readFile(t, rulesFile)
	healthy = slices.DeleteFunc(slices.Clone(healthy), func(s series) bool { return !strings.Contains(rules, s.name()) })
	healthy = leaderLast(healthy)
	var input, checks []object
	tested := map[string]bool{}
	for cluster, f := range faults() {
		for _, s := range f.apply(t, healthy) {
			if s.labels["code"] != "" && s.step == 0 {
				continue // thousands of idle counters would only slow promtool down
			}
			s.labels["cluster"] = cluster
			input = append(input, object{"series": selector(s.labels), "values": s.values()})
		}
		var firing []object
		if name, severity, fires := strings.Cut("Fencekv"+f.alert, " "); fires {
			tested[name+severity] = true
			labels := map[string]string{"cluster": cluster, "alertname": name, "severity": severity}
			firing = append(firing, object{"labels": selector(labels), "value": 1})
		}
		checks = append(checks, object{
			"expr":      fmt.Sprintf(`group by (cluster, alertname, severity) (count_over_time(ALERTS{alertstate="firing", cluster=%q}[1d]))`, cluster),
			"eval_time": fmt.Sprintf("%dm", minutes), "exp_samples": firing,
		})
	}
	for _, r := range readRules(t) {
		if !tested[r.Alert+r.Labels["severity"]] {
			t.Errorf("no fault makes %s fire", r.Alert)
		}
	}
	text, err := json.Marshal(object{
		"rule_files":          []string{machine.Path(t, rulesFile)},
		"evaluation_interval": "5m",
		"tests": []object{
			{"interval": "1m", "input_series": input, "promql_expr_test": checks},
			{"name": "no node has ever been a target", "interval": "1m", "promql_expr_test": []object{{
				"expr": `count by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": "10m",
				"exp_samples": []object{{"labels": `{alertname="FencekvClusterMissing"}`, "value": 1}},
			}}},
		},
	})
	must(t, err)
	file := filepath.Join(t.TempDir(), "test.json")
	must(t, os.WriteFile(file, text, 0o600))
	machine.Run(t, "promtool", "test", "rules", file)
}

// leaderLast lets faults hit followers first. Recorded series can't elect a new leader.
func leaderLast(all []series) []series {
	leader := ""
	for _, s := range all {
		if s.name() == "fencekv_raft_leads" && s.start == 1 {
			leader = s.labels["instance"]
		}
	}
	leads := func(s series) bool { return s.labels["instance"] == leader }
	followers := slices.DeleteFunc(slices.Clone(all), leads)
	return append(followers, slices.DeleteFunc(all, func(s series) bool { return !leads(s) })...)
}

// apply returns a copy of the series with the fault.
func (f fault) apply(t *testing.T, healthy []series) (all []series) {
	pattern, affected := regexp.MustCompile(f.series), map[string]bool{}
	for _, s := range healthy {
		s.labels = maps.Clone(s.labels)
		if node := s.labels["instance"]; pattern.MatchString(selector(s.labels)) && (affected[node] || len(affected) < f.nodes) {
			affected[node] = true
			f.change(&s)
		}
		if !s.absent {
			all = append(all, s)
		}
	}
	if len(affected) < f.nodes {
		t.Errorf("%d nodes have a series that matches %s, want %d", len(affected), f.series, f.nodes)
	}
	return all
}

// series is a value that changes by the same step each minute.
type series struct {
	labels      map[string]string
	start, step float64
	absent      bool
	vanishes    bool // after a while, as when service discovery drops its target
}

func (s series) values() string {
	if s.vanishes {
		return fmt.Sprintf("%f%+fx%d stale", s.start, s.step, minutes/3)
	}
	return fmt.Sprintf("%f%+fx%d", s.start, s.step, minutes)
}

func (s series) name() string { return s.labels["__name__"] }

// extend returns the series of a cluster that repeats every minute what it did between two scrapes.
// It leaves out slow writes, late backups and elections, which a busy test machine can cause.
func extend(before, after []sample) (all []series) {
	earlier := map[string]float64{}
	for _, s := range before {
		earlier[selector(s.Metric)] = s.number()
	}
	for _, last := range after {
		s := series{labels: last.Metric, start: last.number()}
		switch name := s.name(); {
		case name == "fencekv_leader_changes_total":
		case name == "fencekv_backup_last_success_timestamp_seconds":
			s.start, s.step = 0, 60
		case strings.HasSuffix(name, "_bucket"):
			s.step = 1
		case strings.HasSuffix(name, "_timestamp_seconds"):
			s.start -= last.Value[0].(float64) // promtool's clock begins at 0
		case strings.HasSuffix(name, "_total"), strings.HasSuffix(name, "_count"):
			s.step = s.start - earlier[selector(s.labels)]
		}
		all = append(all, s)
	}
	return all
}

func (s sample) number() float64 {
	value, _ := strconv.ParseFloat(s.Value[1].(string), 64) // Prometheus sends only numbers
	return value
}

func selector(labels map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, fmt.Sprintf("%s=%q", name, labels[name]))
	}
	return "{" + strings.Join(pairs, ",") + "}"
}
