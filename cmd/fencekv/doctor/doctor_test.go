package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/trouble"
)

func healthy(now time.Time) (nodes []node) {
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, node{ready: true, series: series{}, Node: &survey.Node{Name: name, Address: "https://" + name, Member: &wire.Member{Voter: true}, Status: &wire.Status{
			LeaderName: "n1", Build: "v1", AppliedIndex: 50, CommitIndex: 50, AccessControl: true,
			FreeSpace: 1 << 30, StorageMark: 128 << 20, Settings: wire.Settings{MaxSize: 100},
			LogWrites: wire.LogWrites{Count: 1, TypicalUs: 900}, WallClock: wire.WallClock{NowMs: now.UnixMilli()},
			Expiring: []wire.Expiry{}, CertificateEndsMs: map[string]int64{"http": now.Add(90 * day).UnixMilli()},
			Backup: &wire.Backup{IntervalMs: 60_000, LastAt: wire.FormatTime(now.UnixMilli())},
		}}})
	}
	return nodes
}

// If this fails, the doctor misses a problem, reports one that is not there, or gives the wrong advice.
func TestChecks(t *testing.T) {
	now := time.Unix(18e8, 0)
	in := func(d time.Duration) int64 { return now.Add(d).UnixMilli() }
	silent := func(err error) func(*node) { return func(n *node) { n.Err, n.Status, n.ready = err, nil, false } }
	refused := func(err error) func(*node) { return silent(&tls.CertificateVerificationError{Err: err}) }
	oldBackup := func(n *node) { n.Status.Backup.LastAt = wire.FormatTime(in(-time.Hour)) }
	runs := func(n1, n2, n3 string) func(*node) {
		return func(n *node) { n.Status.Build = map[string]string{"n1": n1, "n2": n2, "n3": n3}[n.Name] }
	}
	for _, c := range []struct {
		check  string
		want   Result
		says   string
		nodes  int // how many are changed
		change func(*node)
	}{
		{"quorum", Pass, "15 pass", 0, nil},
		{"quorum", Warn, "Start n1", 1, silent(syscall.ECONNREFUSED)},
		{"quorum", Warn, "Writes work", 2, silent(errors.New("\x1b[2J" + strings.Repeat("x", 200)))},
		{"quorum", Fail, "--raft ports", 3, func(n *node) { n.ready = false }},
		{"quorum", Fail, "don't reach each other", 3, func(n *node) { n.ready, n.Status.LeaderName = false, "" }},
		{"quorum", Fail, "n1 runs at new, but n2 looks for it at old", 3, func(n *node) {
			n.ready, n.Status.ServerID = false, n.Name
			n.Status.Members = []wire.Member{{ServerID: "n1", RaftAddress: map[string]string{"n1": "new", "n2": "old"}[n.Name]}}
		}},
		{"quorum", Fail, "restart no node", 3, func(n *node) {
			n.ready, n.Status.LeaderName, n.Status.Troubles = false, "", []wire.Trouble{{Kind: trouble.FilesLost.Name}}
		}},
		{"quorum", Fail, `right "metrics"`, 3, func(n *node) { n.Status, n.Member = nil, nil }},
		{"quorum", Warn, "not sent to n1", 1, func(n *node) { n.Status, n.Withheld = nil, true }},
		{"quorum", Warn, "fewer than 3", 1, func(n *node) { n.Member.Voter = false }},
		{"quorum", Fail, "another cluster", 1, func(n *node) { n.Member, n.Status.ClusterID = nil, "other" }},
		{"quorum", Warn, "1 pass, 1 warn, 0 fail, 13 incomplete", 1, func(n *node) { n.Status = &wire.Status{Role: "forming"} }},
		{"disk-latency", Warn, "takes 60ms on n1", 1, func(n *node) { n.Status.LogWrites.TypicalUs = 60_000 }},
		{"disk-latency", Fail, "faster", 1, func(n *node) { n.Status.LogWrites.TypicalUs = 600_000 }},
		{"disk-latency", Warn, "took 2s", 1, func(n *node) { n.Status.LogWrites.SlowestUs = 2e6 }},
		{"disk-latency", Warn, "Not measured", 1, func(n *node) { n.Status.LogWrites = wire.LogWrites{} }},
		{"disk-space", Warn, "200 MiB", 1, func(n *node) { n.Status.FreeSpace = 200 << 20 }},
		{"disk-space", Warn, "does not measure", 1, func(n *node) { n.Status.FreeSpace = 0 }},
		{"disk-space", Fail, "needs 160 MiB", 1, func(n *node) { n.Status.FreeSpace, n.Status.StorageLow = 0, true }},
		{"disk-space", Fail, "or its quota", 1, func(n *node) {
			n.Status.StorageLow, n.Status.Troubles = true, []wire.Trouble{{Kind: trouble.DiskFull.Name, Advice: trouble.DiskFull.Advice}}
		}},
		{"size", Warn, "--max-size", 3, func(n *node) { n.Status.Counts.Bytes = 81 }},
		{"size", Fail, "--max-size", 3, func(n *node) { n.Status.Counts.Bytes = 99 }},
		{"clock", Warn, "n1 is 2s behind", 1, func(n *node) { n.Ahead = -2 * time.Second }},
		{"clock", Fail, "n1 is 1h0m0s ahead", 1, func(n *node) { n.Ahead = time.Hour }},
		{"clock", Pass, "agree", 1, func(n *node) { n.Ahead, n.Doubt = 1500*time.Millisecond, time.Second }},
		{"clock", Warn, "tokens are ahead", 1, func(n *node) { n.Status.Token = epoch.Least(now.Add(time.Hour), 0) }},
		{"clock", Pass, "agree", 1, func(n *node) { n.Status.Token = epoch.Least(now, 0) + 1000 }},
		{"clock", Warn, "this machine", 3, func(n *node) { n.Ahead = time.Hour }},
		{"clock", Warn, "jumped 5s back", 1, func(n *node) { n.Status.WallClock.Steps, n.Status.WallClock.LastStepMs = 1, -5000 }},
		{"clock", Pass, "lately", 1, func(n *node) { n.Status.WallClock.Steps, n.Status.WallClock.LastStepAgoMs = 1, 601_000 }},
		{"lag", Warn, "behind: 40", 1, func(n *node) { n.ready, n.Status.AppliedIndex = false, 10 }},
		{"lag", Fail, "cut off", 1, func(n *node) { n.ready, n.Status.LeaderName = false, "" }},
		{"lag", Warn, "cut off", 1, func(n *node) { n.ready, n.Status.LeaderName, n.Member = false, "", &wire.Member{Replica: true} }},
		{"credentials", Warn, "No use is on record", 3, expiring(wire.Expiry{Expires: now.Add(day)})},
		{"credentials", Warn, "web expires in 9 days", 3, expiring(wire.Expiry{Expires: now.Add(9 * day), LastUsed: now})},
		{"credentials", Fail, "access secret", 3, expiring(wire.Expiry{Expires: now.Add(2 * day), LastUsed: now})},
		{"certificates", Warn, "tls renew", 1, func(n *node) { n.Status.CertificateEndsMs["http"] = in(20 * day) }},
		{"certificates", Fail, "tls request", 1, func(n *node) { n.Status.CertificateEndsMs["raft"] = in(-day) }},
		{"certificates", Fail, "rotate-ca", 3, func(n *node) { n.Chain = []*x509.Certificate{{}, {NotAfter: now.Add(day)}} }},
		{"certificates", Fail, "tls renew", 1, refused(x509.CertificateInvalidError{Reason: x509.Expired})},
		{"certificates", Fail, "--cacert", 1, refused(x509.UnknownAuthorityError{})},
		{"backups", Pass, "newest", 2, func(n *node) { n.Status.Backup = nil }},
		{"backups", Warn, "No node", 3, func(n *node) { n.Status.Backup = nil }},
		{"backups", Warn, "no backup yet", 3, func(n *node) { n.Status.Backup.LastAt = "" }},
		{"backups", Warn, "1h0m0s old", 2, oldBackup},
		{"backups", Fail, "--backup-command", 3, oldBackup},
		{"backups", Warn, "plain backups", 2, func(n *node) { n.Status.Backup.Encrypted = true }},
		{"backups", Pass, "newest", 3, func(n *node) { n.Status.Backup.Encrypted = true }},
		{"backups", Warn, "failed: full", 3, func(n *node) { n.Status.Backup.Failed = "full" }},
		{"versions", Warn, "level 1 runs on n2, n3", 1, func(n *node) { n.Status.Level, n.Status.KnownLevel = 1, 2 }},
		{"versions", Warn, "upgrade finalize", 3, func(n *node) {
			n.Status.Level, n.Status.KnownLevel = 1, 2
			n.Status.Members = []wire.Member{{Name: "n1", Voter: true, KnownLevel: 2}, {Name: "n2", Voter: true, KnownLevel: 2}, {Name: "n3", Voter: true, KnownLevel: 2}}
		}},
		{"versions", Warn, "v1 runs on n2, n3", 1, func(n *node) { n.Status.Build = "v2" }},
		{"versions", Pass, "Every node runs 0.9.0", 3, runs("0.9.0", "0.9.0", "0.9.0")},
		{"versions", Warn, "0.11.3 runs on n2", 3, runs("0.12.0", "0.11.3", "v0.12.1")},
		{"versions", Warn, "1.0.0 runs on n1", 3, runs("1.0.0", "0.12.0", "0.12.0")},
		{"versions", Warn, "custom runs on n3", 3, runs("0.12.0", "0.12.0", "custom")},
		{"versions", Fail, "n3 runs 0.10.0 and n1 runs 0.12.0, which are more than one release apart", 3, runs("0.12.0", "0.11.0", "0.10.0")},
		{"versions", Fail, "stop all nodes", 3, runs("0.9.0", "0.11.0", "custom")},
		{"versions", Fail, "n1 runs 0.12.0 and n2 runs 1.1.0", 3, runs("0.12.0", "1.1.0", "1.1.0")},
		{"versions", Fail, "n2 runs (devel)", 3, runs("0.12.0", "(devel)", "0.12.0")},
		{"versions", Pass, "Every node runs 0.12.0", 3, func(n *node) { // as the records are after a full stop
			n.Status.Build, n.Member.Build = "0.12.0", "0.6.0"
		}},
		{"protection", Warn, "data directory of n3 is not encrypted", 2, func(n *node) { n.Status.EncryptedTo = "age1" }},
		{"protection", Pass, "are encrypted", 3, func(n *node) { n.Status.EncryptedTo = "age1" }},
		{"changes", Warn, `refused the last change of "app/"`, 3, measures(`change_state{prefix="app/",state="refused"} 1`)},
		{"changes", Warn, `refused a change of "base/"`, 3, measures(`change_state{prefix="app/",state="refused"} 1`, `refusal_causes{prefix="base/",state="found"} 1`)},
		{"changes", Warn, "the cause is not known", 3, measures(`change_state{prefix="app/",state="refused"} 1`, `refusal_causes{prefix="app/",state="unclear"} 1`)},
		{"changes", Warn, "its pipeline has ended", 3, measures(`change_state{prefix="app/",state="refused"} 0`, `change_state{prefix="app/",state="stuck"} 1`)},
		{"changes", Pass, "a node continues", 3, measures(`followed_trees 1`, `change_state{prefix="app/",state="refused"} 0`,
			`change_state{prefix="app/",state="stuck"} 1`, `change_continued{prefix="app/"} 1`)},
		{"changes", Warn, `"app/" is stuck`, 3, measures(`change_state{prefix="app/",state="refused"} 0`,
			`change_state{prefix="app/",state="stuck"} 1`, `change_continued{prefix="other/"} 1`)},
		{"changes", Warn, "that lag: 2", 3, measures(`change_state{prefix="app/",state="refused"} 0`, `consumers{prefix="app/",state="lagging"} 2`)},
		{"changes", Warn, "stopped reporting: 1", 3, measures(`change_state{prefix="app/",state="refused"} 0`, `consumers{prefix="app/",state="dropped"} 1`)},
		{"changes", Pass, "No change is refused", 3, measures(`followed_trees 1`, `change_state{prefix="app/",state="refused"} 0`)},
		{"changes", Warn, "No node has sent its metrics", 3, func(n *node) { n.series = nil }},
		{"jobs", Warn, `"a/" is overdue`, 3, measures(`job_problem{lock="a/",problem="overdue"} 1`)},
		{"jobs", Warn, `"a/" has held its lock for too long`, 3, measures(`job_problem{lock="a/",problem="overrun"} 1`)},
		{"jobs", Warn, "--force-run", 3, measures(`job_problem{lock="a/",problem="invalid"} 1`)},
		{"jobs", Pass, `has failed: 1, such as "a/"`, 3, measures(`jobs 1`, `job_problem{lock="a/",problem="failed"} 1`, `job_problem{lock="a/",problem="overdue"} 0`)},
		{"quotas", Warn, `"app/" uses 100 % of its quota for keys`, 3, measures(`prefix_keys{prefix="app/"} 5`, `prefix_keys_limit{prefix="app/"} 5`)},
		{"quotas", Pass, "No prefix", 3, measures(`prefix_keys{prefix="app/"} 4`, `prefix_keys_limit{prefix="app/"} 5`)},
		{"troubles", Warn, "On n1, for 2s: refused. -> Raise it.", 1, func(n *node) {
			n.Status.Troubles = []wire.Trouble{{Kind: "connections", Message: "refused", Advice: "Raise it.", AgeMs: 2000}}
		}},
		{"troubles", Fail, "fencekv backup", 1, func(n *node) {
			n.Status.Troubles = []wire.Trouble{{Kind: trouble.FilesLost.Name, Advice: trouble.FilesLost.Advice}}
		}},
		{"troubles", Fail, "Start all voters", 1, func(n *node) {
			n.Status.Troubles = []wire.Trouble{{Kind: trouble.Differ.Name, Advice: trouble.Differ.Advice}}
		}},
		{"troubles", Fail, "Keys that n1 holds: 7.", 1, func(n *node) {
			n.Status.Troubles, n.Status.Counts.Keys = []wire.Trouble{{Kind: "stray"}}, 7
		}},
		{"protection", Part, "protection Found no problem on 2 of 3", 1, func(n *node) { n.Status.AccessControl, n.Status.AppliedIndex = false, 0 }},
		{"protection", Warn, `"secrets/" are audited, but not on n3`, 2, func(n *node) { n.Status.AuditReads = []string{"secrets/"} }},
		{"protection", Warn, `"/" are audited, but not on n2, n3`, 3, func(n *node) {
			n.Status.AuditReads = map[bool][]string{true: {""}, false: {"secrets/"}}[n.Name == "n1"]
		}},
		{"protection", Pass, "access control are on", 3, func(n *node) { n.Status.AuditReads = []string{"secrets/", "secrets/" + n.Name} }},
		{"protection", Warn, "only the address", 3, func(n *node) { n.Status.AuditReads, n.Status.AccessControl = []string{"secrets/"}, false }},
		{"protection", Warn, "access enable", 3, func(n *node) { n.Status.AccessControl = false }},
		{"protection", Fail, "access enable", 3, func(n *node) { n.Status.AccessControl, n.Status.Insecure = false, true }},
		{"protection", Fail, "without TLS", 1, func(n *node) { n.Status.CertificateEndsMs, n.Status.Insecure = nil, true }},
	} {
		t.Run(c.check+" "+c.says, func(t *testing.T) {
			nodes := healthy(now)
			for i := range c.nodes {
				c.change(&nodes[i])
			}
			report := diagnose(nodes, now, shell.Command)
			text := report.String()
			for _, want := range []string{string(c.want) + " " + c.check, c.says} {
				if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
			if report.Result != c.want && (c.want != Part || report.Result != Warn) {
				t.Errorf("the result is %s, want %s", report.Result, c.want)
			}
			if nodes[0].Status == nil && !strings.Contains(text, "\n0 pass") {
				t.Errorf("a check passes that has not seen n1:\n%s", text)
			}
			for line := range strings.SplitSeq(text, "\n") {
				if len(line) > 80 || strings.Contains(line, "\x1b") {
					t.Errorf("not fit for a terminal: %q", line)
				}
			}
		})
	}
}

// If this fails, doctor sends the person on call after a refused change during an outage, or hides a refusal.
func TestSicknessIsNoRefusal(t *testing.T) {
	const sick, refused = `A consumer fails its health check after a change of "app/".`, `A consumer has refused a change of "app/".`
	for _, tc := range []struct {
		state  string
		causes int // of which one is a sickness
		want   []string
	}{
		{"unclear", 1, []string{`A consumer of "app/" fails its health check.`}},
		{"found", 1, []string{sick}},
		{"found", 2, []string{refused, sick}},
	} {
		nodes, labels := healthy(time.Now()), fmt.Sprintf(`{prefix="app/",state=%q}`, tc.state)
		measures(`change_state{prefix="app/",state="refused"} 1`, fmt.Sprint("refusal_causes", labels, " ", tc.causes), "sickness_causes"+labels+" 1")(&nodes[0])
		var c Check
		checkChanges(&c, &facts{seen: nodes[:1], format: shell.Command})
		if diff := cmp.Diff(tc.want, c.Findings); diff != "" {
			t.Errorf("%d causes that are %s (-want +got):\n%s", tc.causes, tc.state, diff)
		}
	}
}

// If this fails, doctor says that no undo is advised, and leaves on-call without the changes to choose from.
func TestChangesAreListed(t *testing.T) {
	n := healthy(time.Now())[0]
	n.Status.AccessControl = false
	measures(`change_state{prefix="app/",state="refused"} 1`, `refusal_causes{prefix="app/",state="unclear"} 1`)(&n)
	n.readStatus = func(string) *wire.RolloutStatus {
		return &wire.RolloutStatus{
			Causes: []wire.Cause{{Consumers: 3, Suspects: []wire.SuspectChange{
				{Keys: []string{"app/size"}, At: "first", Author: "kim", Failing: 3},
				{Keys: []string{"app/log"}, At: "later", Author: "sam", Failing: 1, Working: 2},
			}}},
			Advice: []wire.Advice{{Code: wire.AdviceCaution, Text: "No undo is advised"}},
		}
	}
	var c Check
	checkChanges(&c, &facts{seen: []node{n}, format: shell.Command})
	const want = `For "app/": app/log changed later by sam (1 failing and 2 working with it). ` +
		`app/size changed first by kim (3 failing and 0 working with it). No undo is advised.`
	if got := fmt.Sprint(c.Advice); !strings.Contains(got, want) {
		t.Errorf("the advice is\n%s\nand lacks\n%s", got, want)
	}
}

// If this fails, doctor is silent while a service waits for a canary that has failed, or warns of one that warms up.
func TestFailedCanaryIsNamed(t *testing.T) {
	failed := []string{`The canary of "app/" has failed. Consumers that wait with their previous values: 3.`}
	for state, want := range map[string][]string{"trying": nil, "failing": nil, "refused": failed, "lost": failed} {
		nodes := healthy(time.Now())
		measures(fmt.Sprintf(`canary_waiting{prefix="app/",state=%q} 3`, state))(&nodes[0])
		var c Check
		checkChanges(&c, &facts{seen: nodes[:1], format: shell.Command})
		if diff := cmp.Diff(want, c.Findings); diff != "" {
			t.Errorf("a canary that is %s (-want +got):\n%s", state, diff)
		}
		if fails := c.Result == Fail; fails != (state == "refused") {
			t.Errorf("a canary that is %s gives %v", state, c.Result)
		}
	}
}

// If this fails, the person on call has to edit a command, or join its lines, before it runs.
func TestAdviceRunsAsPrinted(t *testing.T) {
	const status, calm = "fencekv rollout status 'my app/'", `change_state{prefix="my app/",state="refused"} 0`
	long := strings.Repeat("folder/", 10)
	for _, c := range []struct {
		command string
		change  func(*node)
	}{
		{status, measures(`refusal_causes{prefix="my app/",state="found"} 1`)},
		{status, measures(`canary_waiting{prefix="my app/",state="refused"} 1`)},
		{status, measures(calm, `change_state{prefix="my app/",state="stuck"} 1`)},
		{status, measures(calm, `consumers{prefix="my app/",state="dropped"} 1`)},
		{"fencekv rollout status " + long, measures(`change_state{prefix="` + long + `",state="refused"} 1`)},
		{"fencekv locks revoke -- -job", measures(`job_problem{lock="-job",problem="overrun"} 1`)},
		{"fencekv access secret web web-new.secret", expiring(wire.Expiry{})},
	} {
		now := time.Unix(18e8, 0)
		nodes := healthy(now)
		for i := range nodes {
			c.change(&nodes[i])
		}
		if text := diagnose(nodes, now, shell.Command).String(); !strings.Contains(text, "`"+c.command+"`") || strings.Contains(text, "PREFIX") {
			t.Errorf("want %q, and no placeholder, in\n%s", c.command, text)
		}
	}
}

func measures(lines ...string) func(*node) {
	var types string
	for _, line := range lines {
		name := line[:strings.IndexAny(line, "{ ")]
		if declaration := "# TYPE fencekv_" + name + " gauge\n"; !strings.Contains(types, declaration) {
			types += declaration
		}
	}
	return func(n *node) {
		n.series = parseSeries([]byte(types + "fencekv_" + strings.Join(lines, "\nfencekv_") + "\n"))
	}
}

func expiring(e wire.Expiry) func(*node) {
	e.Principal, e.Kind, e.State = "web", "secret", wire.ExpiryExpiring
	return func(n *node) { n.Status.Expiring = []wire.Expiry{e} }
}

// If this fails, the doctor takes a silent address for one more node.
func TestStrayAddressIsNoNode(t *testing.T) {
	now := time.Unix(1e9, 0)
	nodes := append(healthy(now), node{Node: &survey.Node{Address: "https://new", Err: syscall.ECONNREFUSED, Stray: true}})
	says := func(wants ...string) {
		t.Helper()
		text := diagnose(nodes, now, shell.Command).String()
		for _, want := range wants {
			if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
	}
	says("Can't ask https://new", "14 pass, 1 warn")
	for _, n := range nodes[:3] {
		n.Status.Backup = nil
	}
	says("No node makes backups")
	nodes[2].Err, nodes[2].Status, nodes[2].ready = syscall.ECONNREFUSED, nil, false
	says("2 of 3 nodes", "It may be the new address of n3.", "not checked n3 NODE", " 0 pass")
}

// If this fails, access ls says nothing about a node that clients already refuse, or about its CA.
func TestDueCertificates(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	nodes := healthy(now)
	nodes[0].Chain = []*x509.Certificate{{}, {NotAfter: now.Add(day)}}
	nodes[1].Status, nodes[1].Err = nil, &tls.CertificateVerificationError{
		Err: x509.CertificateInvalidError{Reason: x509.Expired, Cert: &x509.Certificate{NotAfter: now.Add(-day)}},
	}
	got, _ := DueCertificates([]*survey.Node{nodes[0].Node, nodes[1].Node, nodes[2].Node}, now)
	want := []NodeCertificate{{"n2", "http", now.Add(-day), wire.ExpiryExpired}, {"n1", "ca", now.Add(day), wire.ExpiryExpiring}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
