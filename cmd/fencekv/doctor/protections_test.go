package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// If this fails, the table shows a protection that a node lacks, or denies one that the node may have.
func TestProtections(t *testing.T) {
	now := time.Unix(18e8, 0)
	noKey := []wire.SettingProblem{{Problem: wire.SettingNoKey}}
	for _, c := range []struct {
		want   string
		change func(*node, *wire.Status)
	}{
		{"on on on on, encrypted on, with reads", func(_ *node, s *wire.Status) {
			s.EncryptedTo, s.Backup.Encrypted = "age1", true
			s.AuditLog, s.AuditReads, s.SettingProblems = new(true), []string{"a/", "b/"}, noKey
		}},
		{"off off off off off", func(_ *node, s *wire.Status) {
			s.CertificateEndsMs, s.AccessControl, s.Backup, s.AuditLog = map[string]int64{"raft": 1}, false, nil, new(false)
		}},
		{"on on off on, plain on, no reads", func(_ *node, s *wire.Status) { s.AuditLog = new(true) }},
		{"on on off on, plain on, no audited key yet", func(_ *node, s *wire.Status) {
			s.AuditLog, s.AuditReads, s.SettingProblems = new(true), []string{"a/"}, noKey
		}},
		{"on on off failing failing", func(_ *node, s *wire.Status) {
			s.Backup.Failed, s.AuditLog, s.Troubles = "full", new(true), []wire.Trouble{{Kind: "audit-log"}}
		}},
		{"on unknown off on, plain off", func(_ *node, s *wire.Status) { s.AppliedIndex, s.AccessControl, s.AuditLog = 0, false, new(false) }},
		{"unknown unknown unknown unknown unknown", func(n *node, _ *wire.Status) { n.Status = nil }},
		{"on on off on, plain unknown", func(*node, *wire.Status) {}},
	} {
		nodes := healthy(now)
		c.change(&nodes[0], nodes[0].Status)
		_, table, _ := strings.Cut(diagnose(nodes, now, shell.Command).String(), "AUDIT\n")
		row, _, _ := strings.Cut(table, "\n")
		if got := strings.Join(strings.Fields(row), " "); got != "n1 "+c.want {
			t.Errorf("got %q, want n1 %s", got, c.want)
		}
	}
}

// If this fails, a prefix whose keys come later stops every script that waits for the doctor to pass.
func TestNotesChangeNoResult(t *testing.T) {
	now := time.Unix(18e8, 0)
	nodes := healthy(now)
	shared, own := wire.SettingProblem{Message: "a/ covers no key", Advice: "Wait."}, wire.SettingProblem{Message: "b\x1b[2J"}
	nodes[0].Status.SettingProblems = []wire.SettingProblem{shared}
	nodes[2].Status.SettingProblems = []wire.SettingProblem{own, shared}
	report := diagnose(nodes, now, shell.Command)
	if diff := cmp.Diff([]Note{{[]string{"n1", "n3"}, shared}, {[]string{"n3"}, own}}, report.Notes); diff != "" {
		t.Error(diff)
	}
	if text := report.String(); report.Result != Pass || !strings.Contains(text, "On n1, n3, a/ covers no key.") || strings.Contains(text, "\x1b") {
		t.Errorf("the result is %s:\n%s", report.Result, text)
	}
}
