//go:build linux

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// story runs the command line against a cluster, through one node after another.
type story struct {
	*testing.T
	cluster *harness.Production
	turn    int
}

// next returns a running node, each time another one.
func (s *story) next() *harness.Node {
	for {
		s.turn++
		if n := s.cluster.Nodes[s.turn%len(s.cluster.Nodes)]; n.Runs() {
			return n
		}
	}
}

// says runs a command through the next node, and checks its exit code and output.
func (s *story) says(code int, part string, args ...string) string {
	s.Helper()
	printed, got := s.cluster.Operator.Exec(append([]string{"fencekv", "--addr", s.next().URL, "--timeout", harness.Patience.String()}, args...)...)
	if got != code || !strings.Contains(printed, part) {
		s.Errorf("fencekv %s: exit code %d, want %d, and %q in\n%s", strings.Join(args, " "), got, code, part, printed)
	}
	return printed
}

func (s *story) file(name, text string) string {
	path := filepath.Join(s.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

// TestConfiguration applies, reviews, rolls back and exports a configuration through different
// nodes, and kills the leader in between. A schema refuses one change. If this fails, a change is
// lost, or the nodes disagree about who made it and why.
func TestConfiguration(t *testing.T) {
	t.Parallel()
	s := &story{T: t, cluster: harness.StartProduction(t)}
	first := s.file("web.yaml", "name: web\nlimits:\n  rps: 100\n")
	second := s.file("web.yaml", "limits:\n  rps: 250\nfeature: new\n")
	s.says(0, "2 changes applied", "apply", first, "app/web/", "--reason", "first rollout")
	for range 3 {
		s.says(0, "no changes", "diff", first, "app/web/", "--prune", "--exit-code")
	}

	// The schema was written through one node and must apply on the next.
	for i := range 6 {
		s.says(0, "_schema/app/web/limits", "put", "_schema/app/web/limits", fmt.Sprintf(`{"type":"integer","maximum":%d}`, 300+i))
		s.says(1, "schema_violation", "lock", "app/web/", "--", "fencekv", "put", "app/web/limits/rps", fmt.Sprint(301+i))
		s.says(1, "is above the maximum", "apply", s.file("bad.yaml", fmt.Sprintf("name: bad\nlimits:\n  rps: %d\n", 301+i)), "app/web/")
	}
	s.says(0, "no changes", "diff", first, "app/web/", "--prune", "--exit-code")

	leader := s.cluster.Leader()
	leader.Kill()
	s.cluster.Leader()
	s.says(0, "3 changes applied", "apply", second, "app/web/", "--prune", "--yes", "--reason", "for the sale")
	leader.Start()
	s.cluster.AwaitReady()

	s.says(0, "for the sale", "history", "app/web/limits/rps")
	s.says(0, "-100\n+250\n", "diff", "app/web/limits/rps@v1", "app/web/limits/rps@v2")
	s.says(0, "app/web/limits/rps", "rollback", "app/web/limits/rps", "v1", "--reason", "too fast")
	for range 3 {
		s.says(0, "rollback to v1: too fast", "history", "app/web/limits/rps")
		s.says(0, "admin", "history", "app/web/limits/rps")
		s.says(0, "feature: new\nlimits:\n  rps: 100\n", "export", "app/web/")
		s.says(5, "stale_owner", "put", "app/web/name", "late", "--fence-token", "1")
	}
	s.says(0, "stale_owner", "decisions", "--resource", "app/web/")
}
