package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// If this fails, the doctor misses a consumer that only one node knows, or fails a cluster for somebody's laptop.
func TestUnseenConsumersAreNotes(t *testing.T) {
	now := time.Unix(18e8, 0)
	nodes := healthy(now)
	for i := 1; i < len(nodes); i++ {
		measures(`unseen_principals{prefix="all/"} 1`, `unseen_principals{prefix="web/"} 1`)(&nodes[i])
		for _, prefix := range []string{"all/", "web/"} {
			nodes[i].unseen = append(nodes[i].unseen, wire.UnseenConsumer{Prefix: prefix, Principal: "web", Advice: "Run:", Command: "grant"})
		}
	}
	nodes[0].series = parseSeries([]byte("# TYPE fencekv_unseen_trees gauge\nfencekv_unseen_trees 3\nfencekv_unseen_principals{prefix=\"s/\"} 1\n"))
	report := diagnose(nodes, now, shell.Command)
	if report.Result != Pass || len(report.Notes) != 3 {
		t.Errorf("got %s with %d notes, want a pass with 3", report.Result, len(report.Notes))
	}
	for _, want := range []string{
		`note rollouts On n2, n3, web follows "all/", "web/" without`, "-> Run: `grant`", `On n1, at least one consumer follows "s/"`, "2 more prefixes",
	} {
		if !strings.Contains(strings.Join(strings.Fields(report.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, report)
		}
	}
}
